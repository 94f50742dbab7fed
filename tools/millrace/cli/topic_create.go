package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

type topicCreate struct {
	partitions  int32
	replicas    int16
	set         []string
	queue       queues.TopicSettings
	ifNotExists bool
}

type createdTopic struct {
	Topic      string `json:"topic"`
	Partitions int32  `json:"partitions"`
	Replicas   int16  `json:"replicas"`
	Created    bool   `json:"created"`
}

func topicCreateCommand() *cobra.Command {
	var v topicCreate
	cmd := &cobra.Command{
		Use:   "create TOPIC",
		Short: "Create a topic",
		Example: "  millrace topic create orders\n  millrace topic create orders --partitions 6 --replicas 3 --set retention.ms=7d\n" +
			"  millrace topic create jobs --features delay,ttl,priority\n" +
			"  millrace topic create orders.eu --view-of orders --filter \"region = 'eu'\"",
	}
	f := cmd.Flags()
	f.Int32VarP(&v.partitions, "partitions", "p", admin.BrokerDefault, "number of partitions (default: the broker's num.partitions)")
	f.Int16VarP(&v.replicas, "replicas", "r", admin.BrokerDefault, "replication factor (default: the broker's default.replication.factor)")
	f.Lookup("partitions").DefValue, f.Lookup("replicas").DefValue = "0", "0" // the help leaves out a default of 0
	f.StringArrayVar(&v.set, "set", nil, "set a topic config as `KEY=VALUE`; may be repeated")
	addFeatureFlags(cmd, &v.queue)
	f.StringVar(&v.queue.ViewOf, "view-of", "", "create a read-only view of this `TOPIC`")
	f.StringVar(&v.queue.Filter, "filter", "", "the `SELECTOR` that chooses the records of a view")
	cmd.MarkFlagsRequiredTogether("view-of", "filter")
	completeFlag(cmd, "view-of", (*session).topicNames)
	f.BoolVar(&v.ifNotExists, "if-not-exists", false, "succeed if the topic already exists")
	addDryRunFlag(cmd)
	return onlineFor(operands{count: 1, resource: topicResource, topics: firstArgument}, cmd, v.run)
}

// addFeatureFlags adds the flags that `topic create` and `topic alter` have in common.
func addFeatureFlags(cmd *cobra.Command, settings *queues.TopicSettings) {
	f := cmd.Flags()
	f.StringSliceVar(&settings.Features, "features", nil, "turn on these comma-separated queue `FEATURES`: "+strings.Join(queues.FeatureNames, ", "))
	f.StringVar(&settings.IndexHeader, "index-header", "", "turn on the index feature, and index the header with this `NAME` as well as the key")
	f.BoolVar(&settings.DeadLetters, "dead-letters", false, "let share groups use the topic for their dead letters")
	offerValues(cmd, "features", queues.FeatureNames...)
}

func (v *topicCreate) run(s *session, args []string) error {
	name := args[0]
	topic := admin.NewTopic{Name: name, Partitions: v.partitions, Replicas: v.replicas, Configs: append(v.queue.Configs(), v.set...)}
	partitions, replicas, err := s.manage.CreateTopic(s.ctx, topic, s.dryRun)
	exists := errors.Is(err, kerr.TopicAlreadyExists)
	switch {
	case exists && v.ifNotExists:
		t, err := s.topic(name)
		if err != nil {
			return err
		}
		existing := createdTopic{name, int32(len(t.Partitions)), int16(t.Replicas()), false}
		return s.showLine(existing, "Topic %s already exists.", name)
	case exists:
		return fmt.Errorf("topic %s already exists; see `millrace topic describe %s`, or add --if-not-exists", name, name)
	case errors.Is(err, kerr.InvalidReplicationFactor):
		return fmt.Errorf("%w; change --replicas, or check `millrace cluster status`", err)
	case err != nil:
		return err
	}
	for _, assignment := range v.set {
		key, _, _ := strings.Cut(assignment, "=")
		s.warnIfUnused(admin.Scope{Topic: name}, key)
	}
	if !s.dryRun {
		defer s.warnOfTierConfigs(name, v.set)
	}
	return s.show(createdTopic{name, partitions, replicas, !s.dryRun}, func() {
		if v.queue.ViewOf != "" {
			s.printf("%s view %s of topic %s.", s.tense("Created", "create"), name, v.queue.ViewOf)
			return
		}
		s.printf("%s topic %s with %s and %s.", s.tense("Created", "create"), name,
			plural(partitions, "partition"), plural(replicas, "replica"))
	})
}
