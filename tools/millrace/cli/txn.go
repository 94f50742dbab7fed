package cli

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func txnCommand() *cobra.Command {
	return parent("txn", "Inspect and abort transactions",
		"  millrace txn list\n  millrace txn describe billing-1",
		txnListCommand(),
		txnDescribeCommand(),
		txnAbortCommand(),
	)
}

// ongoing is the state of a transaction whose outcome is not decided.
const ongoing = "Ongoing"

// openStates are the states of a transaction that may lack a marker in some partition.
var openStates = []string{ongoing, "PrepareCommit", "PrepareAbort", "PrepareEpochFence"}

// listedTxn is the coordinator's view of a transactional ID.
type listedTxn struct {
	ID          string   `json:"transactional_id"`
	State       string   `json:"state"`
	Coordinator int32    `json:"coordinator"`
	ProducerID  int64    `json:"producer_id"`
	Epoch       int16    `json:"producer_epoch"`
	AgeMs       optional `json:"age_ms"` // of an open transaction
	TimeoutMs   optional `json:"timeout_ms"`
	Topics      []string `json:"topics"`
}

func newListedTxn(d kadm.DescribedTransaction) listedTxn {
	l := listedTxn{d.TxnID, d.State, d.Coordinator, d.ProducerID, d.ProducerEpoch, none, optional(d.TimeoutMillis), []string{}}
	if slices.Contains(openStates, d.State) {
		l.AgeMs = msSince(d.StartTimestamp)
	}
	l.Topics = append(l.Topics, slices.Sorted(slices.Values(d.Topics.Topics()))...)
	return l
}

func msSince(timestampMs int64) optional {
	if timestampMs < 0 {
		return none
	}
	return optional(max(0, time.Now().UnixMilli()-timestampMs))
}

// inSeconds formats milliseconds as a duration of whole seconds.
func inSeconds(ms optional) string {
	if ms < 0 {
		return ""
	}
	return (time.Duration(ms) * time.Millisecond).Round(time.Second).String()
}

// transaction returns the state of an existing transactional ID.
func (s *session) transaction(id string) (d kadm.DescribedTransaction, err error) {
	err = s.retry(func() error {
		described, err := s.admin.DescribeTransactions(s.ctx, id)
		if d = described[id]; err != nil {
			return err
		}
		return d.Err
	})
	if errors.Is(err, kerr.TransactionalIDNotFound) {
		return d, unknown("transactional ID", id, s.transactionalIDs(), "list them with `millrace txn list --all`")
	}
	if err != nil {
		return d, fmt.Errorf("describe transactional ID %s: %w", id, err)
	}
	return d, nil
}

// transactions describes the transactional IDs with one of the producer IDs and one of the states. An empty filter
// matches all.
func (s *session) transactions(producerIDs []int64, states []string) (found []kadm.DescribedTransaction, err error) {
	err = s.retry(func() error {
		found = nil
		listed, err := s.admin.ListTransactions(s.ctx, producerIDs, states)
		if err != nil || len(listed) == 0 {
			return err
		}
		described, err := s.admin.DescribeTransactions(s.ctx, listed.TransactionalIDs()...)
		if err != nil {
			return err
		}
		for _, d := range described.Sorted() {
			switch {
			case errors.Is(d.Err, kerr.TransactionalIDNotFound): // it has just expired
			case d.Err != nil:
				return d.Err
			case len(states) == 0 || slices.Contains(states, d.State):
				found = append(found, d)
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list transactions: %w", err)
	}
	return found, nil
}

// transactionalIDs is for suggestions, so it returns nothing after an error.
func (s *session) transactionalIDs() []string {
	listed, _ := s.admin.ListTransactions(s.ctx, nil, nil)
	return listed.TransactionalIDs()
}

// openInPartitions returns the producers that have an open transaction according to the leaders of some partitions, or of
// all partitions if the set is empty.
func (s *session) openInPartitions(partitions kadm.TopicsSet) (open []kadm.DescribedProducer, err error) {
	err = s.retry(func() error {
		open = nil
		topics, err := s.admin.DescribeProducers(s.ctx, partitions)
		if err != nil {
			return err
		}
		for _, p := range topics.SortedPartitions() {
			if p.Err != nil {
				return fmt.Errorf("%s-%d: %w", p.Topic, p.Partition, withMessage(p.Err, p.ErrMessage))
			}
			for _, producer := range p.ActiveProducers.Sorted() {
				if producer.CurrentTxnStartOffset >= 0 {
					open = append(open, producer)
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("describe producers: %w", err)
	}
	return open, nil
}
