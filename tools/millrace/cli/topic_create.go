package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type topicCreate struct {
	partitions  int32
	replicas    int16
	set         []string
	ifNotExists bool
	dryRun      bool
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
		Use:     "create TOPIC",
		Short:   "Create a topic",
		Example: "  millrace topic create orders\n  millrace topic create orders --partitions 6 --replicas 3 --set retention.ms=7d",
		Args:    arguments(1, 1),
	}
	f := cmd.Flags()
	f.Int32VarP(&v.partitions, "partitions", "p", 0, "number of partitions (default: the broker's num.partitions)")
	f.Int16VarP(&v.replicas, "replicas", "r", 0, "replication factor (default: the broker's default.replication.factor)")
	f.StringArrayVar(&v.set, "set", nil, "set a topic config as `KEY=VALUE`; may be repeated")
	f.BoolVar(&v.ifNotExists, "if-not-exists", false, "succeed if the topic already exists")
	addDryRunFlag(cmd, &v.dryRun)
	cmd.PreRun = func(*cobra.Command, []string) {
		if !f.Changed("partitions") {
			v.partitions = brokerDefault
		}
		if !f.Changed("replicas") {
			v.replicas = brokerDefault
		}
	}
	return online(cmd, v.run)
}

// brokerDefault leaves the number of partitions or replicas to the broker.
const brokerDefault = -1

func (v *topicCreate) run(s *session, args []string) error {
	name := args[0]
	changes, err := parseChanges(configScope{topic: name}, v.set, nil)
	if err != nil {
		return err
	}
	configs := map[string]*string{}
	for _, c := range changes {
		configs[c.Name] = c.Value
	}
	create := s.admin.CreateTopics
	if v.dryRun {
		create = s.admin.ValidateCreateTopics
	}
	responses, err := create(s.ctx, v.partitions, v.replicas, configs, name)
	if err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	r := responses[name]
	exists := errors.Is(r.Err, kerr.TopicAlreadyExists)
	switch {
	case exists && v.ifNotExists:
		t, err := s.topic(name)
		if err != nil {
			return err
		}
		existing := createdTopic{name, int32(len(t.Partitions)), int16(t.Partitions.NumReplicas()), false}
		return s.show(existing, func() { s.printf("Topic %s already exists.", name) })
	case exists:
		return fmt.Errorf("topic %s already exists; see `millrace topic describe %s`, or add --if-not-exists", name, name)
	case errors.Is(r.Err, kerr.InvalidReplicationFactor):
		return fmt.Errorf("create topic %s: %w; change --replicas, or check `millrace cluster status`", name, withMessage(r.Err, r.ErrMessage))
	case r.Err != nil:
		return fmt.Errorf("create topic %s: %w", name, withMessage(r.Err, r.ErrMessage))
	}
	if !v.dryRun {
		s.awaitPartitionCount(name, int(r.NumPartitions))
	}
	return s.show(createdTopic{name, r.NumPartitions, r.ReplicationFactor, !v.dryRun}, func() {
		s.printf("%s topic %s with %s and %s.", tense(v.dryRun, "Created", "create"), name,
			plural(r.NumPartitions, "partition"), plural(r.ReplicationFactor, "replica"))
	})
}

// propagationTimeout bounds the wait for a broker that is slow to learn of a change.
const propagationTimeout = 2 * time.Second

// awaitPartitionCount waits until every broker knows that a topic has count partitions, so that a script's next command
// sees the change through any of them. The change has already succeeded, so errors are ignored.
func (s *session) awaitPartitionCount(topic string, count int) {
	ctx, cancel := context.WithTimeout(s.ctx, propagationTimeout)
	defer cancel()
	brokers, _ := s.admin.ListBrokers(ctx)
	lagging := brokers.NodeIDs()
	_ = s.poll(retryInterval, func() (bool, error) {
		lagging = slices.DeleteFunc(lagging, func(id int32) bool {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
			resp, err := req.RequestWith(ctx, s.client.Broker(int(id)))
			return err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) == count
		})
		return len(lagging) == 0, nil
	})
}
