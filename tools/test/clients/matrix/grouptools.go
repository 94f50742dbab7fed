package matrix

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/test/rig"
)

// groupTools runs Apache Kafka's tools for consumer, share and streams groups, and for client metrics.
func (m *matrix) groupTools(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, adminLimit)
	defer cancel()
	tools, err := startToolRunner(ctx, m.options.clients)
	if err != nil {
		return err
	}
	defer tools.stop()
	if err := errors.Join(m.shareFromEarliest(ctx, "tools-share"), m.createTopics(ctx, 1, "tools")); err != nil {
		return err
	}
	// kafka-streams-groups resets only the offsets that a group has committed.
	if err := m.produceAndCommit(ctx, "tools", "tools-streams"); err != nil {
		return err
	}
	out, err := runCommand(ctx, m.kafkaTool("kafka-console-share-consumer", "--bootstrap-server", m.brokers, "--topic", "tools",
		"--group", "tools-share", "--max-messages", "5", "--timeout-ms", "60000"), nil)
	if err == nil && string(out) != strings.Repeat("value\n", 5) {
		err = fmt.Errorf("printed %q", out)
	}
	m.report.cell("kafka-console-share-consumer", "five records", err)

	for _, stage := range []struct {
		epoch   int32
		scripts []adminScript
	}{{0, scriptsWithMembers}, {-1, scriptsWithoutMembers}} {
		if err := m.heartbeatEachProtocol(ctx, stage.epoch); err != nil {
			return err
		}
		for _, s := range stage.scripts {
			m.report.cell(s.tool, s.summary, tools.check(s.tool, m.brokers, s.steps))
		}
	}
	m.report.cell("kafka-client-metrics", "alter, list, describe, delete; clients push", m.clientMetrics(ctx, tools))
	return nil
}

var scriptsWithMembers = []adminScript{
	{"kafka-groups", "list by type", []toolStep{
		{args: "--list --group-type streams", output: " tools-streams Streams streams$"},
		{args: "--list --consumer", output: " tools-consumer Consumer consumer", without: "tools-share"},
		{args: "--list --share", output: " tools-share Share share", without: "tools-consumer"},
	}},
	{"kafka-consumer-groups", "list and describe a consumer group", []toolStep{
		{args: "--list --type consumer", output: " tools-consumer Consumer", without: "tools-s"},
		{args: "--describe --state --group tools-consumer", output: " uniform Stable 1$"},
		{args: "--describe --members --verbose --group tools-consumer", output: ` tools-consumer the-member .* 1 \d+ tools:0 \d+ tools:0$`},
		{args: "--delete --group tools-consumer", output: "GroupNotEmptyException"},
	}},
	{"kafka-share-groups", "list, describe, lag", []toolStep{
		{args: "--list --state", output: " tools-share Stable", without: "tools-consumer"},
		{args: "--describe --state --group tools-share", output: " Stable 1$"},
		{args: "--describe --members --group tools-share", output: " tools-share the-member .* tools:0$"},
		{args: "--describe --group tools-share", output: "START-OFFSET LAG tools-share tools 0 5 0$", eventually: true},
	}},
	{"kafka-streams-groups", "list, describe", []toolStep{
		{args: "--list", output: `\btools-streams\b`, without: "tools-consumer"},
		{args: "--describe --group tools-streams", output: " tools-streams tools 0 3$"},
		{args: "--describe --state --group tools-streams", output: " Stable 1$"},
		{args: "--describe --members --group tools-streams", output: ` the-member the-process .*ACTIVE: 0:\[0\]`},
	}},
}

var scriptsWithoutMembers = []adminScript{
	{"kafka-configs", "group configs", configSteps(" --entity-type groups --entity-name tools-consumer", "consumer.session.timeout.ms", "50000")},
	{"kafka-consumer-groups", "reset offsets of a consumer group, delete", []toolStep{
		{args: "--reset-offsets --to-offset 4 --execute --topic tools --group tools-consumer", output: " tools-consumer tools 0 4$"},
		{args: "--describe --group tools-consumer", output: " tools-consumer tools 0 4 5 1 "},
		{args: "--delete --group tools-consumer", output: "was successful"},
	}},
	{"kafka-share-groups", "reset offsets, delete offsets, delete", []toolStep{
		{args: "--reset-offsets --to-earliest --execute --topic tools --group tools-share", output: " tools-share tools 0 0$"},
		{args: "--describe --group tools-share", output: " tools-share tools 0 0 5$"},
		{args: "--delete-offsets --topic tools --group tools-share", output: " tools Successful$"},
		{args: "--delete --group tools-share", output: "was successful"},
	}},
	{"kafka-streams-groups", "reset offsets, delete", []toolStep{
		{args: "--reset-offsets --to-offset 3 --execute --input-topic tools --group tools-streams", output: " tools-streams tools 0 3$"},
		{args: "--delete --group tools-streams", output: "was successful"},
	}},
}

// heartbeatEachProtocol makes a member join (epoch 0) or leave (epoch -1) one group of each protocol. A member joins again
// until it has the only partition of the topic tools, and then stays for a session timeout.
func (m *matrix) heartbeatEachProtocol(ctx context.Context, epoch int32) error {
	cl, err := m.connect()
	if err != nil {
		return err
	}
	defer cl.Close()
	consumer, share, streams := kmsg.NewPtrConsumerGroupHeartbeatRequest(), kmsg.NewPtrShareGroupHeartbeatRequest(), kmsg.NewPtrStreamsGroupHeartbeatRequest()
	consumer.Group, consumer.MemberID, consumer.MemberEpoch = "tools-consumer", "the-member", epoch
	share.GroupID, share.MemberID, share.MemberEpoch = "tools-share", "the-member", epoch
	streams.Group, streams.MemberID, streams.MemberEpoch = "tools-streams", "the-member", epoch
	topics := []string{"tools"}
	if epoch == 0 {
		consumer.SubscribedTopicNames, consumer.RebalanceTimeoutMillis, consumer.Topics = topics, 60000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		share.SubscribedTopicNames = topics
		streams.ProcessID, streams.RebalanceTimeoutMillis = new("the-process"), 60000
		streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		streams.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: topics}},
		}
	}
	for group, req := range map[string]kmsg.Request{consumer.Group: consumer, share.GroupID: share, streams.Group: streams} {
		err := retry(func() error {
			assigned, err := heartbeat(ctx, cl, group, req)
			if err == nil && epoch == 0 && !assigned {
				err = errors.New("no assignment")
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("heartbeat to %s: %w", group, err)
		}
	}
	return nil
}

func heartbeat(ctx context.Context, cl *kgo.Client, group string, req kmsg.Request) (assigned bool, err error) {
	coordinator := kadm.NewClient(cl).FindGroupCoordinators(ctx, group)[group]
	if coordinator.Err != nil {
		return false, coordinator.Err
	}
	resp, err := cl.Broker(int(coordinator.NodeID)).Request(ctx, req)
	if err != nil {
		return false, err
	}
	switch r := resp.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return r.Assignment != nil && len(r.Assignment.Topics) > 0, kerr.ErrorForCode(r.ErrorCode)
	case *kmsg.ShareGroupHeartbeatResponse:
		return r.Assignment != nil && len(r.Assignment.TopicPartitions) > 0, kerr.ErrorForCode(r.ErrorCode)
	}
	r := resp.(*kmsg.StreamsGroupHeartbeatResponse)
	return len(r.ActiveTasks) > 0, kerr.ErrorForCode(r.ErrorCode)
}

// clientMetrics subscribes to the metrics of consumers, and looks for those of Java and librdkafka on the metrics pages.
func (m *matrix) clientMetrics(ctx context.Context, tools *toolRunner) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := tools.check("kafka-client-metrics", m.brokers, []toolStep{
		{args: "--alter --name consumers --metrics org.apache.kafka.consumer. --interval 500", output: "^Altered client metrics config for consumers"},
		{args: "--list", output: "^consumers$", eventually: true},
		{args: "--describe --name consumers", output: " interval.ms=500", eventually: true},
	})
	for _, c := range m.clients {
		if err != nil || !c.consumerProtocol || m.cluster == nil {
			continue
		}
		w := m.startWorker(ctx, c, "follow", "classic", "tools", &deliveries{counts: map[position][]int{}})
		pushed := regexp.MustCompile(`millrace_client_gauge\{.*name="org.apache.kafka.consumer..*software=".*` + c.name)
		err = errors.Join(awaitWith([]*worker{w}, func() error { return m.findMetric(pushed) }), w.stop())
	}
	if err != nil {
		return err
	}
	return tools.check("kafka-client-metrics", m.brokers, []toolStep{
		{args: "--delete --name consumers", output: "^Deleted client metrics config for consumers"},
		{args: "--list", output: "^$", eventually: true},
	})
}

func (m *matrix) findMetric(series *regexp.Regexp) error {
	pages, err := m.metricsPages()
	if err == nil && !series.MatchString(pages) {
		return fmt.Errorf("no broker has the metric %s", series)
	}
	return err
}

// metricsPages returns the metrics of all nodes, one page after the other.
func (m *matrix) metricsPages() (pages string, err error) {
	for _, node := range m.cluster.Nodes {
		page, err := rig.Get(context.Background(), "http://"+node.HTTP+"/metrics")
		if err != nil {
			return "", err
		}
		pages += string(page)
	}
	return pages, nil
}
