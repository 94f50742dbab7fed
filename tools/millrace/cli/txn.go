package cli

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/admin"
)

func txnCommand() *cobra.Command {
	return parent("txn", "Inspect and abort transactions",
		"  millrace txn list\n  millrace txn describe billing-1",
		txnListCommand(),
		txnDescribeCommand(),
		txnAbortCommand(),
	)
}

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
	if slices.Contains(admin.OpenStates, d.State) {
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
func (s *session) transaction(id string) (kadm.DescribedTransaction, error) {
	d, err := s.manage.Transaction(s.ctx, id)
	if errors.Is(err, kerr.TransactionalIDNotFound) {
		return d, unknown("transactional ID", id, s.transactionalIDs(), "list them with `millrace txn list --all`")
	}
	return d, err
}

func (s *session) transactionalIDs() []string { return s.manage.TransactionalIDs(s.ctx) }
