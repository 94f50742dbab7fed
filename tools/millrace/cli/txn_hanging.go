package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
)

const hangingHelp = "A transaction is hanging if it is open in a partition, but no coordinator will ever end it there. It then holds up\n" +
	"the partition's read_committed consumers until it is aborted."

// hangingFlags selects the partitions in which to look for hanging transactions.
type hangingFlags struct {
	set        bool
	topic      string
	partitions []int32
}

// hangingTxn is a hanging transaction in one partition.
type hangingTxn struct {
	Topic       string   `json:"topic"`
	Partition   int32    `json:"partition"`
	ProducerID  int64    `json:"producer_id"`
	Epoch       int16    `json:"producer_epoch"`
	FirstOffset int64    `json:"first_offset"`
	IdleMs      optional `json:"idle_ms"` // since the timestamp of the producer's last record

	coordinatorEpoch int32
}

func (h hangingTxn) sameAs(o hangingTxn) bool {
	return h.Topic == o.Topic && h.Partition == o.Partition && h.FirstOffset == o.FirstOffset
}

func (h *hangingFlags) addTo(cmd *cobra.Command, usage string) {
	cmd.Flags().BoolVar(&h.set, "hanging", false, usage)
	cmd.Flags().StringVarP(&h.topic, "topic", "t", "", "with --hanging, only this `TOPIC`")
	addPartitionFlag(cmd, &h.partitions)
	completeFlag(cmd, "topic", (*session).topicNames)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		switch {
		case h.topic != "" && !h.set:
			return errors.New("--topic needs --hanging")
		case h.topic == "" && len(h.partitions) > 0:
			return errors.New("--partition needs --topic")
		}
		return nil
	}
}

func (h *hangingFlags) find(s *session) ([]hangingTxn, error) {
	var selected kadm.TopicsSet
	if h.topic != "" {
		t, err := s.topic(h.topic)
		if err != nil {
			return nil, err
		}
		partitions, err := selectPartitions(t, h.partitions)
		if err != nil {
			return nil, err
		}
		selected.Add(h.topic, partitions...)
	}
	open, err := s.openInPartitions(selected)
	// A listing can miss a coordinator that moves to another broker meanwhile, so a second one must agree.
	for round := 0; round < 2 && len(open) > 0 && err == nil; round++ {
		open, err = s.withoutCoordinator(open)
	}
	found := []hangingTxn{}
	for _, p := range open {
		found = append(found, hangingTxn{
			p.Topic, p.Partition, p.ProducerID, p.ProducerEpoch, p.CurrentTxnStartOffset, msSince(p.LastTimestamp), p.CoordinatorEpoch,
		})
	}
	return found, err
}

// withoutCoordinator returns those of the open transactions that no coordinator has. A coordinator has a partition from
// before the transaction's first record until after its marker. A transaction that is open both before and after the
// question to the coordinators has therefore not just ended in the ordinary way.
func (s *session) withoutCoordinator(open []kadm.DescribedProducer) ([]kadm.DescribedProducer, error) {
	if err := s.retry(s.checkTransactionCoordinators); err != nil {
		return nil, fmt.Errorf("cannot tell which transactions are hanging: %w", err)
	}
	known, err := s.transactions(nil, openStates)
	if err != nil {
		return nil, err
	}
	coordinated := map[int64]kadm.TopicsSet{}
	for _, txn := range known {
		coordinated[txn.ProducerID] = txn.Topics
	}
	open = slices.DeleteFunc(open, func(p kadm.DescribedProducer) bool { return coordinated[p.ProducerID].Lookup(p.Topic, p.Partition) })
	if len(open) == 0 {
		return nil, nil
	}
	var partitions kadm.TopicsSet
	for _, p := range open {
		partitions.Add(p.Topic, p.Partition)
	}
	now, err := s.openInPartitions(partitions)
	return slices.DeleteFunc(now, func(p kadm.DescribedProducer) bool {
		return !slices.ContainsFunc(open, func(was kadm.DescribedProducer) bool {
			return was.Topic == p.Topic && was.Partition == p.Partition && was.CurrentTxnStartOffset == p.CurrentTxnStartOffset
		})
	}), err
}

// checkTransactionCoordinators fails if some transactional IDs have no coordinator. A listing silently leaves those out.
func (s *session) checkTransactionCoordinators() error {
	topics, err := s.admin.ListTopicsWithInternal(s.ctx, meta.TransactionState)
	if err != nil {
		return err
	}
	t := topics[meta.TransactionState]
	if t.Err != nil && !errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
		return t.Err
	}
	for _, p := range t.Partitions.Sorted() {
		if p.Leader < 0 {
			return fmt.Errorf("%s-%d: %w", t.Topic, p.Partition, kerr.LeaderNotAvailable)
		}
	}
	return nil
}

func printHanging(s *session, found []hangingTxn) {
	t := s.table("TOPIC", "PARTITION", "PRODUCER", "EPOCH", "FIRST-OFFSET", "IDLE")
	for _, h := range found {
		t.row(h.Topic, h.Partition, h.ProducerID, h.Epoch, h.FirstOffset, inSeconds(h.IdleMs))
	}
	t.flush()
}
