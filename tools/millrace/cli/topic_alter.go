package cli

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

type topicAlter struct {
	set, unset []string
	queue      queues.TopicSettings
	replicas   int
	all        bool
}

func topicAlterCommand() *cobra.Command {
	var v topicAlter
	cmd := &cobra.Command{
		Use:   "alter TOPIC",
		Short: "Change a topic",
		Example: "  millrace topic alter orders --set retention.ms=30d --set retention.bytes=10GiB\n  millrace topic alter orders --unset retention.bytes\n" +
			"  millrace topic alter orders --features delay\n  millrace topic alter orders --replicas 3\n  millrace topic alter --all --replicas 3",
		Args: arguments(0, 1),
	}
	cmd.Flags().StringArrayVar(&v.set, "set", nil, "set a topic config as `KEY=VALUE`; may be repeated")
	cmd.Flags().StringArrayVar(&v.unset, "unset", nil, "return the config `KEY` to its default; may be repeated")
	addFeatureFlags(cmd, &v.queue)
	cmd.Flags().IntVarP(&v.replicas, "replicas", "r", 0, "change the replication factor")
	cmd.Flags().BoolVar(&v.all, "all", false, "with --replicas: change every topic, including the internal ones")
	addMoveFlags(cmd)
	addYesFlag(cmd)
	return onlineFor(oneTopic, cmd, v.run)
}

func (v *topicAlter) run(s *session, args []string) error {
	configs := len(v.set)+len(v.unset)+len(v.queue.Configs()) > 0
	switch {
	case v.all == (len(args) == 1) || v.all && configs:
		return errors.New("name one topic, or use --all with only --replicas")
	case configs && v.replicas != 0:
		return errors.New("change the configs and the replication factor in separate commands")
	case configs:
		return v.alterConfigs(s, args[0])
	case v.replicas <= 0:
		return errors.New("nothing to change; see `millrace topic alter --help`")
	case v.all:
		return s.setReplicas("", v.replicas)
	}
	if _, err := s.topic(args[0]); err != nil {
		return err
	}
	return s.setReplicas(args[0], v.replicas)
}

// alterConfigs keeps the features that the topic already has.
func (v *topicAlter) alterConfigs(s *session, topic string) error {
	if len(v.queue.Features) > 0 || v.queue.IndexHeader != "" {
		current, err := queues.DescribeTopics(s.ctx, s.client, topic)
		if err != nil {
			return err
		}
		added := slices.DeleteFunc(v.queue.Features, current[topic].Has)
		v.queue.Features = slices.Concat(current[topic].Features, added)
	}
	return alterConfigs(s, admin.Scope{Topic: topic}, append(v.queue.Configs(), v.set...), v.unset)
}
