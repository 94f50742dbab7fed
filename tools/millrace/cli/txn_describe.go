package cli

import (
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
)

type describedTxn struct {
	listedTxn
	Partitions []txnPartition `json:"partitions"`
}

type txnPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// FirstOffset is unknown before the transaction's first record in the partition, and after its marker.
	FirstOffset optional `json:"first_offset"`
}

func txnDescribeCommand() *cobra.Command {
	return online(&cobra.Command{
		Use:               "describe TRANSACTIONAL-ID",
		Short:             "Show a transaction's state, and where it starts in each partition",
		Example:           "  millrace txn describe billing-1",
		Args:              arguments(1, 1),
		ValidArgsFunction: complete(1, (*session).transactionalIDs),
	}, describeTransaction)
}

func describeTransaction(s *session, args []string) error {
	txn, err := s.transaction(args[0])
	if err != nil {
		return err
	}
	var open []kadm.DescribedProducer
	if len(txn.Topics) > 0 {
		// A partition without a leader is a common reason to look at a transaction.
		if open, err = s.manage.OpenInPartitions(s.ctx, txn.Topics); err != nil {
			s.notef("The first offsets are unknown: %v.", admin.Concise(err))
		}
	}
	d := describedTxn{newListedTxn(txn), []txnPartition{}}
	for _, t := range txn.Topics.Sorted() {
		for _, partition := range t.Partitions {
			p := txnPartition{t.Topic, partition, none}
			for _, o := range open {
				if o.Topic == t.Topic && o.Partition == partition && o.ProducerID == txn.ProducerID {
					p.FirstOffset = optional(o.CurrentTxnStartOffset)
				}
			}
			d.Partitions = append(d.Partitions, p)
		}
	}
	return s.show(d, func() { d.print(s) })
}

func (d describedTxn) print(s *session) {
	printTransactions(s, d.listedTxn)
	if len(d.Partitions) == 0 {
		return
	}
	s.printf("")
	t := s.table("TOPIC", "PARTITION", "FIRST-OFFSET")
	for _, p := range d.Partitions {
		t.row(p.Topic, p.Partition, p.FirstOffset)
	}
	t.flush()
}
