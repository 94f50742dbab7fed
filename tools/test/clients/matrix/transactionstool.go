package matrix

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/segment/batch"
)

const (
	// toolTopic is the topic that kafka-transactions looks at, and the ID of the transaction that is open there.
	toolTopic = "x-tool"
	// hangingProducer is a producer ID that no coordinator knows.
	hangingProducer = 1 << 62
)

// transactionsTool runs kafka-transactions on a partition with an open transaction at offset 0 and a hanging one at
// offset 1, and ends both.
func (m *matrix) transactionsTool(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, adminLimit)
	defer cancel()
	tools, err := startToolRunner(ctx, m.options.clients)
	if err != nil {
		return err
	}
	defer tools.stop()
	if err := m.createTopics(ctx, 1, toolTopic); err != nil {
		return err
	}
	open, err := m.connect(kgo.TransactionalID(toolTopic), kgo.TransactionTimeout(adminLimit), kgo.DefaultProduceTopic(toolTopic))
	if err != nil {
		return err
	}
	defer open.Close()
	if err := errors.Join(open.BeginTransaction(), open.ProduceSync(ctx, kgo.StringRecord("open")).FirstErr()); err != nil {
		return fmt.Errorf("open a transaction: %w", err)
	}
	producerID, _, err := open.ProducerID(ctx)
	if err != nil {
		return err
	}
	addr, _, _ := strings.Cut(m.brokers, ",")
	verification := configSteps(" --entity-type brokers --entity-default", "transaction.partition.verification.enable", "false")
	if err := tools.check("kafka-configs", addr, verification[:2]); err != nil {
		return err
	}
	err = retry(func() error { return m.produceHanging(ctx) }) // the leader may not have the config yet
	if err = errors.Join(err, tools.check("kafka-configs", addr, verification[2:])); err != nil {
		return err
	}
	return tools.check("kafka-transactions", addr, transactionSteps(producerID))
}

func transactionSteps(producerID int64) []toolStep {
	partition := " --topic " + toolTopic + " --partition 0"
	open, hanging := fmt.Sprint(" ", producerID, " "), fmt.Sprint(" ", int64(hangingProducer), " ")
	describe, findHanging := "describe --transactional-id "+toolTopic, "find-hanging --max-transaction-timeout 0"+partition
	return []toolStep{
		{args: "list", output: toolTopic + ` \d` + open + "Ongoing"},
		{args: describe, output: toolTopic + open + `0 Ongoing 600000 \d+ -?\d+ ` + toolTopic + "-0$"},
		{args: "describe-producers" + partition, output: open + `0 -1 0 \d+ 0\b`},
		{args: findHanging, output: `Duration\(min\) ` + toolTopic + " 0" + hanging + `0 -1 1 \d+ \d+$`},
		{args: "abort --start-offset 1" + partition, output: "^$"},
		{args: findHanging, output: `Duration\(min\)$`},
		{args: "forceTerminateTransaction --transactionalId " + toolTopic, output: "^$"},
		{args: describe, output: toolTopic + open + `[1-9] Empty `},
		{args: "describe-producers" + partition, output: `Offset( \d+ \d -?\d+ -?\d+ \d+ None){2}$`},
	}
}

// produceHanging writes a transactional batch that belongs to no transaction. Verification must be switched off.
func (m *matrix) produceHanging(ctx context.Context) error {
	cl, err := m.connect(kgo.MaxVersions(kversion.V3_9_0())) // a newer Produce would add the partition to a transaction
	if err != nil {
		return err
	}
	defer cl.Close()
	topic := toolTopic
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(ctx, cl)
	if err != nil || len(metadata.Topics[0].Partitions) == 0 {
		return fmt.Errorf("find the leader of %s: %+v, %v", topic, metadata, err)
	}
	w := batch.NewBuilder()
	w.ProducerID, w.ProducerEpoch, w.BaseSequence, w.Transactional = hangingProducer, 0, 0, true
	w.Add(time.Now().UnixMilli(), nil, []byte("hanging"))
	b, err := w.Build(nil)
	if err != nil {
		return err
	}
	req := &kmsg.ProduceRequest{TransactionID: new("hanging"), Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}}}}
	resp, err := req.RequestWith(ctx, cl.Broker(int(metadata.Topics[0].Partitions[0].Leader)))
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("write a hanging transaction: %w", err)
	}
	return nil
}
