package cli

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
)

const hangingHelp = "A transaction is hanging if it is open in a partition, but no coordinator will ever end it there. It then holds up\n" +
	"the partition's read_committed consumers until it is aborted. The transactions in a mirror's copy do not count, because\n" +
	"only its source can end them."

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

func (h *hangingFlags) find(s *session) ([]kadm.DescribedProducer, error) {
	var selected kadm.TopicsSet
	if h.topic != "" {
		_, partitions, err := s.partitionsOf(h.topic, h.partitions)
		if err != nil {
			return nil, err
		}
		selected.Add(h.topic, partitions...)
	}
	return s.manage.Hanging(s.ctx, selected)
}

func newHangingTxn(p kadm.DescribedProducer) hangingTxn {
	return hangingTxn{p.Topic, p.Partition, p.ProducerID, p.ProducerEpoch, p.CurrentTxnStartOffset, msSince(p.LastTimestamp)}
}

func printHanging(s *session, found []hangingTxn) {
	for t, h := range tableOf(s, found, "TOPIC", "PARTITION", "PRODUCER", "EPOCH", "FIRST-OFFSET", "IDLE") {
		t.row(h.Topic, h.Partition, h.ProducerID, h.Epoch, h.FirstOffset, inSeconds(h.IdleMs))
	}
}
