package cli

import (
	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

type describedTxn struct {
	listedTxn
	Partitions []admin.TxnPartition `json:"partitions"`
}

func txnDescribeCommand() *cobra.Command {
	return onlineFor(oneTransaction, &cobra.Command{
		Use:     "describe TRANSACTIONAL-ID",
		Short:   "Show a transaction's state, and where it starts in each partition",
		Example: "  millrace txn describe billing-1",
	}, describeTransaction)
}

func describeTransaction(s *session, args []string) error {
	txn, err := s.transaction(args[0])
	if err != nil {
		return err
	}
	partitions, err := s.manage.TxnPartitions(s.ctx, txn)
	if err != nil {
		s.notef("The first offsets are unknown: %v.", admin.Concise(err))
	}
	d := describedTxn{newListedTxn(txn), partitions}
	return s.show(d, func() {
		printTransactions(s, d.listedTxn)
		for t, p := range sectionOf(s, d.Partitions, "TOPIC", "PARTITION", "FIRST-OFFSET") {
			t.row(p.Topic, p.Partition, p.FirstOffset)
		}
	})
}
