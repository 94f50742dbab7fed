package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func txnAbortCommand() *cobra.Command {
	var dryRun bool
	var hanging hangingFlags
	cmd := &cobra.Command{
		Use:   "abort TRANSACTIONAL-ID|--hanging",
		Short: "Abort an open or hanging transaction",
		Long: "Abort the open transaction of a transactional ID in all its partitions. This fences the producer, as the start of\n" +
			"its successor would, so its application gets an error.\n\n" + hangingHelp,
		Example:           "  millrace txn abort billing-1\n  millrace txn abort --hanging --topic orders --partition 3",
		Args:              arguments(0, 1),
		ValidArgsFunction: complete(1, (*session).transactionalIDs),
	}
	hanging.addTo(cmd, "abort the hanging transactions")
	addYesFlag(cmd)
	addDryRunFlag(cmd, &dryRun)
	return online(cmd, func(s *session, args []string) error {
		switch {
		case hanging.set == (len(args) == 1):
			return errors.New("give either a transactional ID or --hanging")
		case hanging.set:
			return abortHanging(s, &hanging, dryRun)
		}
		return abortTransaction(s, args[0], dryRun)
	})
}

func abortTransaction(s *session, id string, dryRun bool) error {
	txn, err := s.transaction(id)
	switch {
	case err != nil:
		return err
	case !slices.Contains(openStates, txn.State):
		return fmt.Errorf("%s has no open transaction; list those with `millrace txn list`", id)
	case txn.State != ongoing:
		return fmt.Errorf("the transaction of %s is in state %s, and ends once its partitions can be written; check `millrace cluster status`", id, txn.State)
	}
	if !dryRun {
		if err := s.confirm("fence the producer of " + id + " and abort its transaction"); err != nil {
			return err
		}
		if err := s.fenceProducer(txn); err != nil {
			return fmt.Errorf("fence the producer of %s: %w", id, err)
		}
	}
	result := struct {
		ID     string `json:"transactional_id"`
		Fenced bool   `json:"fenced"`
	}{id, !dryRun}
	return s.show(result, func() {
		s.printf("%s the producer of %s, which aborts its open transaction.", tense(dryRun, "Fenced", "fence"), id)
	})
}

// fenceProducer starts a new producer of the transactional ID, and returns when the open transaction has ended.
func (s *session) fenceProducer(txn kadm.DescribedTransaction) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &txn.TxnID, txn.TimeoutMillis
	return s.retry(func() error {
		resp, err := req.RequestWith(s.ctx, s.client)
		if err != nil {
			return err
		}
		if resp.ErrorCode == kerr.ConcurrentTransactions.Code { // franz-go does not count this code as temporary
			return withMessage(kerr.RequestTimedOut, "the abort has begun, but some partitions lack their marker")
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

func abortHanging(s *session, flags *hangingFlags, dryRun bool) error {
	found, err := flags.find(s)
	if err != nil {
		return err
	}
	what := plural(len(found), "hanging transaction")
	if !s.json && len(found) > 0 {
		printHanging(s, found)
	}
	if !dryRun && len(found) > 0 {
		if err := s.confirm("abort " + what); err != nil {
			return err
		}
		// The answer may have taken long, and a marker would now abort a later transaction of the same producer.
		still, err := flags.find(s)
		if err != nil {
			return err
		}
		found = slices.DeleteFunc(found, func(h hangingTxn) bool { return !slices.ContainsFunc(still, h.sameAs) })
		what = plural(len(found), "hanging transaction")
		for _, h := range found {
			if err := s.retry(func() error { return s.writeAbortMarker(h) }); err != nil {
				return fmt.Errorf("abort the transaction of producer %d in %s-%d: %w", h.ProducerID, h.Topic, h.Partition, err)
			}
		}
	}
	result := struct {
		Transactions []hangingTxn `json:"transactions"`
		Aborted      bool         `json:"aborted"`
	}{found, !dryRun}
	return s.show(result, func() { s.printf("%s %s.", tense(dryRun, "Aborted", "abort"), what) })
}

// writeAbortMarker uses the epochs that the partition has seen, so it is refused if the producer or its coordinator has
// moved on since.
func (s *session) writeAbortMarker(h hangingTxn) error {
	m := kadm.TxnMarkers{ProducerID: h.ProducerID, ProducerEpoch: h.Epoch, CoordinatorEpoch: max(h.coordinatorEpoch, 0)}
	m.Topics.Add(h.Topic, h.Partition)
	responses, err := s.admin.WriteTxnMarkers(s.ctx, m)
	if err != nil {
		return err
	}
	return responses[h.ProducerID].Topics[h.Topic].Partitions[h.Partition].Err
}
