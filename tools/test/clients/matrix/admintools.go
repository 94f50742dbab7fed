package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// adminLimit bounds the whole admin phase.
const adminLimit = 10 * time.Minute

// adminTools runs Apache Kafka's admin tools through each of three brokers. Two of them are not the controller.
func (m *matrix) adminTools(ctx context.Context) error {
	if m.cluster == nil || m.nodes != 3 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, adminLimit)
	defer cancel()
	tools, err := startToolRunner(ctx, m.options.clients)
	if err != nil {
		return err
	}
	defer tools.stop()
	for i, node := range m.cluster.Nodes {
		// A topic and a group have this name. The preferred leader of the topic is broker 1.
		name := fmt.Sprint("admin", i+1)
		create := toolStep{args: "--create --replica-assignment 1:2:3 --topic " + name, output: "^Created topic " + name}
		if err := tools.check("kafka-topics", node.Addr, []toolStep{create}); err != nil {
			return err
		}
		if err := m.produceAndCommit(ctx, name, name); err != nil {
			return err
		}
	}
	// Broker 1 loses its leaderships, so that kafka-leader-election has something to do.
	if err := errors.Join(m.cluster.Nodes[0].Stop(ctx), m.cluster.Start(ctx)); err != nil {
		return err
	}
	for i, node := range m.cluster.Nodes {
		for _, s := range adminScripts(fmt.Sprint("admin", i+1)) {
			m.report.cell(fmt.Sprintf("%s through broker %d", s.tool, i+1), s.summary, tools.check(s.tool, node.Addr, s.steps))
		}
		m.report.cell(fmt.Sprintf("kafka-reassign-partitions through broker %d", i+1), "generate, execute, throttle, list, cancel, verify",
			m.reassignPartitions(ctx, tools, node.Addr, fmt.Sprint("moved", i+1)))
	}
	return nil
}

// produceAndCommit writes five records to the topic name, and commits offset 2 for a group.
func (m *matrix) produceAndCommit(ctx context.Context, name, group string) error {
	cl, err := m.connect(kgo.DefaultProduceTopic(name))
	if err != nil {
		return err
	}
	defer cl.Close()
	for range 5 {
		if err := cl.ProduceSync(ctx, kgo.StringRecord("value")).FirstErr(); err != nil {
			return fmt.Errorf("produce to %s: %w", name, err)
		}
	}
	var offsets kadm.Offsets
	offsets.AddOffset(name, 0, 2, -1)
	return kadm.NewClient(cl).CommitAllOffsets(ctx, group, offsets)
}

// adminScript is a sequence of runs of one tool.
type adminScript struct {
	tool, summary string
	steps         []toolStep
}

// adminScripts returns the checks of the topic and the group that adminTools has prepared under name.
func adminScripts(name string) []adminScript {
	topic, group, created := " --topic "+name, " --group "+name, " --topic "+name+"-new"
	elect := "--election-type preferred --partition 0" + topic
	topicConfig := " --entity-type topics --entity-name " + name
	return []adminScript{
		{"kafka-leader-election", "preferred and unclean", []toolStep{
			{args: elect, output: `^Successfully completed leader election \(PREFERRED\) for partitions ` + name + "-0$"},
			{args: elect, output: "^Valid replica already elected for partitions " + name + "-0$"},
			{args: "--election-type unclean --partition 0" + topic, output: "^Valid replica already elected"},
		}},
		{"kafka-topics", "create, describe, alter, list, delete", []toolStep{
			{args: "--describe" + topic, output: `Partition: 0 Leader: 1 Replicas: 1,2,3 Isr: \d,\d,\d Elr: LastKnownElr:$`, eventually: true},
			{args: "--create --partitions 2" + created, output: "^Created topic"},
			{args: "--describe" + created, output: "PartitionCount: 2 ReplicationFactor: 3 ", eventually: true},
			{args: "--alter --partitions 3" + created, output: "^$", eventually: true},
			{args: "--describe" + created, output: `Partition: 2 Leader: \d Replicas: \d,\d,\d Isr: \d,\d,\d `, eventually: true},
			{args: "--describe --under-replicated-partitions", output: "^$", eventually: true},
			{args: "--create --replication-factor 4" + topic + "-wide", output: "InvalidReplicationFactorException", status: 1},
			{args: "--delete" + created, output: "^$"},
			{args: "--list" + topic + ".*", output: "^" + name + "$", eventually: true},
		}},
		{"kafka-configs", "topic, broker and cluster configs", slices.Concat(
			configSteps(topicConfig, "retention.ms", "7200000"),
			configSteps(" --entity-type brokers --entity-name 2", "log.retention.ms", "720000000"),
			configSteps(" --entity-type brokers --entity-default", "log.retention.ms", "730000000"),
			[]toolStep{{args: "--describe --all" + topicConfig, output: " min.insync.replicas=2 "}},
		)},
		{"kafka-consumer-groups", "list, describe, reset offsets, delete", []toolStep{
			{args: "--list", output: `\b` + name + `\b`},
			{args: "--describe" + group, output: name + " " + name + " 0 2 5 3 "},
			{args: "--describe --state" + group, output: " Empty 0$"},
			{args: "--reset-offsets --to-offset 4 --execute" + group + topic, output: name + " " + name + " 0 4$"},
			{args: "--describe" + group, output: name + " " + name + " 0 4 5 1 "},
			{args: "--delete" + group, output: "was successful"},
		}},
		{"kafka-metadata-quorum", "describe --status and --replication", []toolStep{
			{args: "describe --status", output: `LeaderId: [123] LeaderEpoch: [1-9]\d* HighWatermark: [1-9]\d* .*` +
				`CurrentVoters: \[(\{"id": [123], [^}]*"CONTROLLER://127.0.0.1:\d+"\]\}(, )?){3}\] CurrentObservers: \[\]$`},
			{args: "describe --replication", output: `Status [123] \S+ \d+ 0 \d+ \d+ Leader( [123] \S+ \d+ 0 \d+ \d+ Follower){2}$`, eventually: true},
		}},
		// Millrace supports one level of metadata.version, so any other level must be refused.
		{"kafka-features", "describe, upgrade, downgrade", []toolStep{
			{args: "describe", output: "Feature: metadata.version SupportedMinVersion: 4.4-IV2 SupportedMaxVersion: 4.4-IV2 FinalizedVersionLevel: 4.4-IV2 "},
			{args: "upgrade --feature metadata.version=33", output: "metadata.version was upgraded to 33"},
			{args: "downgrade --feature metadata.version=33", output: "metadata.version was downgraded to 33"},
			{args: "downgrade --feature metadata.version=30", output: "only supports versions 33", status: 1},
			{args: "upgrade --feature eligible.leader.replicas.version=1", output: "does not support this feature", status: 1},
		}},
		{"kafka-log-dirs", "a replica on each broker", []toolStep{
			{args: "--describe --topic-list " + name, output: `(\{"partition":"` + name + `-0","size":[1-9]\d*,"offsetLag":0,"isFuture":false\}.*){3}`},
		}},
	}
}

// configSteps set a config of an entity, read it and delete it.
func configSteps(entity, key, value string) []toolStep {
	return []toolStep{
		{args: "--alter --add-config " + key + "=" + value + entity, output: "^Completed updating"},
		{args: "--describe" + entity, output: " " + key + "=" + value + " ", eventually: true},
		{args: "--alter --delete-config " + key + entity, output: "^Completed updating", eventually: true},
		{args: "--describe" + entity, output: " are:", without: key, eventually: true},
	}
}
