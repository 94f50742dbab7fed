package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

func txnAbortCommand() *cobra.Command {
	var hanging hangingFlags
	cmd := &cobra.Command{
		Use:   "abort TRANSACTIONAL-ID|--hanging",
		Short: "Abort an open or hanging transaction",
		Long: "Abort the open transaction of a transactional ID in all its partitions. This fences the producer, as the start of\n" +
			"its successor would, so its application gets an error.\n\n" + hangingHelp,
		Example: "  millrace txn abort billing-1\n  millrace txn abort --hanging --topic orders --partition 3",
		Args:    arguments(0, 1),
	}
	hanging.addTo(cmd, "abort the hanging transactions")
	addConfirmFlags(cmd)
	return onlineFor(oneTransaction, cmd, func(s *session, args []string) error {
		switch {
		case hanging.set == (len(args) == 1):
			return errors.New("give either a transactional ID or --hanging")
		case hanging.set:
			return abortHanging(s, &hanging)
		}
		return abortTransaction(s, args[0])
	})
}

func abortTransaction(s *session, id string) error {
	txn, err := s.transaction(id)
	switch {
	case err != nil:
		return err
	case !slices.Contains(admin.OpenStates, txn.State):
		return fmt.Errorf("%s has no open transaction; list those with `millrace txn list`", id)
	case txn.State != admin.Ongoing:
		return fmt.Errorf("the transaction of %s is in state %s, and ends once its partitions can be written; check `millrace cluster status`", id, txn.State)
	}
	if !s.dryRun {
		if err := s.confirm("fence the producer of " + id + " and abort its transaction"); err != nil {
			return err
		}
		if err := s.manage.FenceProducer(s.ctx, id, txn.StartTimestamp); err != nil {
			return fmt.Errorf("fence the producer of %s: %w", id, err)
		}
	}
	result := struct {
		ID     string `json:"transactional_id"`
		Fenced bool   `json:"fenced"`
	}{id, !s.dryRun}
	return s.showLine(result, "%s the producer of %s, which aborts its open transaction.", s.tense("Fenced", "fence"), id)
}

func abortHanging(s *session, flags *hangingFlags) error {
	if flags.topic != "" {
		if err := s.manage.RefuseAbortInCopies(s.ctx, flags.topic); err != nil {
			return err
		}
	}
	found, err := flags.find(s)
	if err != nil {
		return err
	}
	what := plural(len(found), "hanging transaction")
	if len(found) > 0 {
		printHanging(s, convert(found, newHangingTxn))
	}
	if !s.dryRun && len(found) > 0 {
		if err := s.confirm("abort " + what); err != nil {
			return err
		}
		if found, err = s.manage.AbortHanging(s.ctx, found); err != nil {
			return err
		}
		what = plural(len(found), "hanging transaction")
	}
	result := struct {
		Transactions []hangingTxn `json:"transactions"`
		Aborted      bool         `json:"aborted"`
	}{convert(found, newHangingTxn), !s.dryRun}
	return s.showLine(result, "%s %s.", s.tense("Aborted", "abort"), what)
}
