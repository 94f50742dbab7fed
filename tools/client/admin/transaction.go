package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/naming"
	"millrace/tools/client/display"
)

// Ongoing is the state of a transaction whose outcome is not decided.
const Ongoing = "Ongoing"

// OpenStates are the states of a transaction that may lack a marker in some partition.
var OpenStates = []string{Ongoing, "PrepareCommit", "PrepareAbort", "PrepareEpochFence"}

// Transaction returns the state of a transactional ID, or an error that wraps kerr.TransactionalIDNotFound.
func (c *Client) Transaction(ctx context.Context, id string) (d kadm.DescribedTransaction, err error) {
	err = c.Retry(ctx, func() error {
		described, err := c.admin.DescribeTransactions(ctx, id)
		d = described[id]
		return cmp.Or(err, d.Err)
	})
	if err != nil {
		return d, fmt.Errorf("describe transactional ID %s: %w", id, err)
	}
	return d, nil
}

// Transactions describes the transactional IDs with one of the states, or all if no state is given.
func (c *Client) Transactions(ctx context.Context, states []string) (found []kadm.DescribedTransaction, err error) {
	err = c.Retry(ctx, func() error {
		found = nil
		listed, err := c.admin.ListTransactions(ctx, nil, states)
		if err != nil || len(listed) == 0 {
			return err
		}
		described := kadm.DescribedTransactions{}
		err = askInParts(listed.TransactionalIDs(), itself, func(ids []string) error {
			some, err := c.admin.DescribeTransactions(ctx, ids...)
			for id, d := range some {
				described[id] = d
				if tooLarge(d.Err) {
					return d.Err
				}
			}
			return err
		}, func(id string, err error) { described[id] = kadm.DescribedTransaction{TxnID: id, Err: err} })
		if err != nil {
			return err
		}
		for _, d := range described.Sorted() {
			switch {
			case errors.Is(d.Err, kerr.TransactionalIDNotFound): // it has just expired
			case d.Err != nil:
				return d.Err
			case naming.IsRedriveGroup(d.TxnID) && !slices.Contains(OpenStates, d.State): // internal, unless it holds consumers back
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

// OpenInPartitions returns the producers that have an open transaction according to the leaders of some partitions, or of
// all partitions if the set is empty.
func (c *Client) OpenInPartitions(ctx context.Context, partitions kadm.TopicsSet) (open []kadm.DescribedProducer, err error) {
	err = c.Retry(ctx, func() error {
		open = nil
		topics, err := c.admin.DescribeProducers(ctx, partitions)
		if err != nil {
			return err
		}
		for _, p := range topics.SortedPartitions() {
			if p.Err != nil {
				return fmt.Errorf("%s-%d: %w", p.Topic, p.Partition, WithMessage(p.Err, p.ErrMessage))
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

// TxnPartition is a partition of a transaction.
type TxnPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// FirstOffset is unknown before the transaction's first record in the partition, and after its marker.
	FirstOffset display.Optional `json:"first_offset"`
}

// TxnPartitions returns the partitions of a transaction. With an error, it returns them without offsets, because a partition
// without a leader is a common reason to look at a transaction.
func (c *Client) TxnPartitions(ctx context.Context, txn kadm.DescribedTransaction) ([]TxnPartition, error) {
	all := []TxnPartition{}
	if len(txn.Topics) == 0 {
		return all, nil
	}
	open, err := c.OpenInPartitions(ctx, txn.Topics)
	var starts kadm.Offsets
	for _, o := range open {
		if o.ProducerID == txn.ProducerID {
			starts.AddOffset(o.Topic, o.Partition, o.CurrentTxnStartOffset, -1)
		}
	}
	for _, t := range txn.Topics.Sorted() {
		for _, index := range t.Partitions {
			p := TxnPartition{t.Topic, index, display.None}
			if start, ok := starts.Lookup(t.Topic, index); ok {
				p.FirstOffset = display.Optional(start.At)
			}
			all = append(all, p)
		}
	}
	return all, err
}

// TransactionalIDs is for suggestions, so it does not retry, and returns nothing after an error.
func (c *Client) TransactionalIDs(ctx context.Context) []string {
	listed, _ := c.admin.ListTransactions(ctx, nil, nil)
	return slices.DeleteFunc(listed.TransactionalIDs(), naming.IsRedriveGroup)
}

// ErrTxnEnded means that a producer has moved on since the user saw its transaction, and must not be fenced.
var ErrTxnEnded = errors.New("that transaction has ended meanwhile; nothing was changed")

// FenceProducer starts a new producer of a transactional ID, and returns when the transaction that began at startMs has ended.
func (c *Client) FenceProducer(ctx context.Context, id string, startMs int64) error {
	txn, err := c.Transaction(ctx, id)
	if err != nil || txn.State != Ongoing || txn.StartTimestamp != startMs {
		return cmp.Or(err, ErrTxnEnded)
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &txn.TxnID, txn.TimeoutMillis
	return c.Retry(ctx, func() error {
		_, err := Checked(req.RequestWith(ctx, c.kafka))
		if errors.Is(err, kerr.ConcurrentTransactions) { // franz-go does not count this code as temporary
			return WithMessage(kerr.RequestTimedOut, "the abort has begun, but some partitions lack their marker")
		}
		return err
	})
}
