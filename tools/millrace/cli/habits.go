package cli

import (
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Habit translates what users of rpk and of Kafka's scripts type.
type Habit struct {
	// Foreign has alternatives, separated by commas. Each is a command, a command with a flag, or a flag of any command.
	Foreign string
	// Own is a command line without the program's name. For a flag of any command, it begins with the flag to use.
	Own string
}

// Habits is the table of all hints. The first row that matches is used, so a longer command comes before its beginning.
var Habits = []Habit{
	{"topic consume, kafka-console-consumer", "consume TOPIC"},
	{"kafka-console-share-consumer", "consume TOPIC --share GROUP"},
	{"topic produce, kafka-console-producer", "produce TOPIC"},
	{"topic --create, topic create --topic, kafka-topics --create", "topic create TOPIC"},
	{"topic --list, kafka-topics --list", "topic list"},
	{"topic --describe, topic describe --topic, topic describe-storage, kafka-topics --describe, kafka-get-offsets", "topic describe TOPIC"},
	{"topic --delete, topic delete --topic, kafka-topics --delete", "topic delete TOPIC"},
	{"topic alter --partitions, kafka-topics --alter", "topic add-partitions"},
	{"topic --alter, topic alter-config", "topic alter TOPIC --set KEY=VALUE"},
	{"topic trim-prefix, kafka-delete-records", "topic trim"},
	{"kafka-topics", "topic"},
	{"consume --topic", "consume TOPIC"},
	{"produce --topic", "produce TOPIC"},

	{"group reset, group reset-offsets, group --reset-offsets, kafka-consumer-groups --reset-offsets", "group seek GROUP --to POSITION"},
	{"group lag, group --describe, group describe --group, kafka-consumer-groups --describe", "group describe GROUP"},
	{"group --list, kafka-consumer-groups --list, kafka-groups", "group list"},
	{"group offset-delete, group --delete-offsets, kafka-consumer-groups --delete-offsets", "group delete-offsets"},
	{"group --delete, kafka-consumer-groups --delete", "group delete GROUP"},
	{"kafka-consumer-groups, kafka-share-groups, kafka-streams-groups", "group"},

	{"acl user, security user", "user"},
	{"acl create, acl add, acl --add, security acl create, kafka-acls --add", "acl allow PRINCIPAL OPERATIONS --topic TOPIC"},
	{"acl --list, kafka-acls --list", "acl list"},
	{"acl --remove, kafka-acls --remove", "acl delete"},
	{"security acl, kafka-acls", "acl"},
	{"security role", "role"},
	{"cluster quotas", "quota"},

	{"redpanda admin config log-level, kafka-configs broker-loggers", "cluster log-level"},
	{"config --alter, cluster config set, kafka-configs --alter", "config set KEY=VALUE"},
	{"config --describe, cluster config get, kafka-configs --describe", "config get"},
	{"cluster config, kafka-configs, kafka-client-metrics", "config"},

	{"redpanda admin brokers decommission", "cluster drain NODE"},
	{"cluster info, cluster health, cluster metadata, cluster describe, cluster logdirs, redpanda admin brokers", "cluster status"},
	{"kafka-cluster, kafka-log-dirs, kafka-broker-api-versions", "cluster status"},
	{"cluster partitions, kafka-reassign-partitions", "cluster move"},
	{"kafka-leader-election", "cluster elect"},
	{"kafka-metadata-quorum", "cluster voter"},
	{"kafka-features", "cluster upgrade"},
	{"cluster txn, kafka-transactions", "txn"},
	{"cluster connections", "client list"},
	{"registry", "schema"},
	{"container", "local-cluster"},
	{"debug bundle", "profile --bundle"},
	{"redpanda start, kafka-server-start, kafka-storage", "serve"},
	{"redpanda check, redpanda tune", "doctor"},
	{"kafka-dump-log", "dump"},
	{"kafka-producer-perf-test, kafka-consumer-perf-test", "bench"},

	{"--bootstrap-server, --broker-list, --zookeeper", "--brokers"},
	{"--bootstrap-controller", "--controller"},
	{"-X", "--brokers for the address, and --profile FILE for other settings"},
	{"--command-config, --consumer.config, --producer.config", "--profile FILE"},
	{"--password", "--password-file FILE, as other users can see arguments"},
	{"--sasl-mechanism", "--mechanism"},
	{"--config, --topic-config, -c", "--set"},
	{"--from-beginning", "--from start"},
	{"--offset, -o", "--from"},
	{"--isolation-level", "--uncommitted"},
	{"--max-messages, --num", "--count"},
	{"--replication-factor", "--replicas"},
	{"--to-earliest", "--to start"},
	{"--to-latest", "--to end"},
	{"--to-offset, --to-datetime, --shift-by", "--to POSITION"},
}

// ownOf returns the translation of the first alternative whose words match, or "".
func ownOf(matches func(foreign []string) bool) string {
	for _, h := range Habits {
		for foreign := range strings.SplitSeq(h.Foreign, ",") {
			if matches(strings.Fields(foreign)) {
				return h.Own
			}
		}
	}
	return ""
}

// CommandHint returns the advice for a command line that this program does not have, or "". The first word may be the path of
// one of Kafka's scripts. The other words match in any order, because those scripts take their verb as a flag.
func CommandHint(words []string) string {
	first := strings.TrimSuffix(path.Base(words[0]), ".sh")
	isMissing := func(word string) bool { return !slices.Contains(words[1:], word) }
	own := ownOf(func(foreign []string) bool {
		return foreign[0] == first && !slices.ContainsFunc(foreign[1:], isMissing)
	})
	if own == "" {
		return ""
	}
	return "use `millrace " + own + "`"
}

// flagHint returns the advice for a flag that cmd does not have, or "".
func flagHint(cmd *cobra.Command, name string) string {
	own := ownOf(func(foreign []string) bool { return foreign[0] == name })
	if own == "" {
		return CommandHint(append(pathOf(cmd), name))
	}
	if cmd.Flags().Lookup(strings.TrimPrefix(strings.Fields(own)[0], "--")) == nil {
		return ""
	}
	return "use " + own
}

// pathOf returns the words that name cmd, without the program's name.
func pathOf(cmd *cobra.Command) []string { return strings.Fields(cmd.CommandPath())[1:] }
