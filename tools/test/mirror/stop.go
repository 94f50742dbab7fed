package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/test/rig"
)

const (
	recreatedTopic = "stop-recreated"
	divergedTopic  = "stop-diverged" // has its replicas on the nodes 1 and 2
	healthyTopic   = "stop-healthy"
)

type stopTrial struct{ *trial }

// testStops makes the source's logs longer than the copies, so that offsets alone do not show the loss.
func testStops(ctx context.Context, t *trial) error {
	s := stopTrial{t}
	return steps(ctx, s.createTopics, t.createMirror, s.recreateTopic, s.electUncleanly, s.checkOthersGoOn)
}

func (s stopTrial) createTopics(ctx context.Context) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: divergedTopic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("1")}, {Name: "unclean.leader.election.enable", Value: new("true")}},
	}}
	resp, err := req.RequestWith(ctx, s.source.client)
	if err != nil {
		return err
	}
	return errors.Join(kerr.ErrorForCode(resp.Topics[0].ErrorCode), s.source.createTopic(ctx, recreatedTopic, 1, nil), s.source.createTopic(ctx, healthyTopic, 1, nil))
}

// write uses a new client, which knows nothing of the topic's past.
func (s stopTrial) write(ctx context.Context, topic, prefix string, n int) error {
	client, err := s.source.newClient()
	if err != nil {
		return err
	}
	defer client.Close()
	return produce(ctx, client, numbered(topic, 0, prefix, n)...)
}

func (s stopTrial) writeAndCopy(ctx context.Context, topic, prefix string) (partitionLog, error) {
	if err := s.write(ctx, topic, prefix, 10); err != nil {
		return partitionLog{}, err
	}
	return s.awaitCopy(ctx, topic, 0)
}

func (s stopTrial) recreateTopic(ctx context.Context) error {
	copied, err := s.writeAndCopy(ctx, recreatedTopic, "first")
	if err != nil {
		return err
	}
	if _, err := s.source.admin.DeleteTopic(ctx, recreatedTopic); err != nil {
		return err
	}
	if err := s.source.createTopic(ctx, recreatedTopic, 1, nil); err != nil {
		return err
	}
	err = await(ctx, s, "records in the new topic", func(ctx context.Context) error { return s.write(ctx, recreatedTopic, "second", 30) })
	if err != nil {
		return err
	}
	// The mirror may have seen the deletion alone. A resumption must then find the new topic, and stop too.
	if err := s.awaitStop(ctx, recreatedTopic, "the topic", copied); err != nil {
		return err
	}
	return errors.Join(s.command("millrace mirror resume "+mirrorName)(ctx), s.awaitStop(ctx, recreatedTopic, "created again", copied))
}

// electUncleanly makes node 2 the leader although it lacks records that were copied.
func (s stopTrial) electUncleanly(ctx context.Context) error {
	first, second, third := s.source.Nodes[0], s.source.Nodes[1], s.source.Nodes[2]
	if _, err := s.writeAndCopy(ctx, divergedTopic, "both"); err != nil {
		return err
	}
	if err := second.Kill(); err != nil {
		return err
	}
	copied, err := s.writeAndCopy(ctx, divergedTopic, "lost")
	if err != nil {
		return err
	}
	if err := errors.Join(first.Kill(), second.Start()); err != nil {
		return err
	}
	err = await(ctx, s, "the unclean election", func(ctx context.Context) error {
		// Kafka would wait for its periodic election. The result shows in the metadata.
		_, _ = rig.Ask[*kmsg.ElectLeadersResponse](ctx, third.Addr, &kmsg.ElectLeadersRequest{
			ElectionType: 1, TimeoutMillis: 5000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: divergedTopic, Partitions: []int32{0}}},
		})
		_, err := s.source.leader(ctx, divergedTopic, 0)
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(s.write(ctx, divergedTopic, "other", 30), s.awaitStop(ctx, divergedTopic, "diverged at offset 10", copied))
}

// awaitStop waits until a topic's partition has stopped for a reason, and checks that it has kept its log.
func (s stopTrial) awaitStop(ctx context.Context, topic, reason string, kept partitionLog) error {
	return s.awaitMirror(ctx, "the stop of "+topic, func(ctx context.Context) error {
		m, err := s.status(ctx)
		for _, t := range m.Topics {
			if p := t.Partitions[0]; t.Name == topic && p.State == mirrors.Stopped && strings.Contains(p.Reason, reason) {
				s.logf("%s is stopped: %s", topic, p.Reason)
				return s.checkLog(ctx, topic, 0, kept)
			}
		}
		return errors.Join(err, fmt.Errorf("it is not stopped with %q in its reason", reason))
	})
}

func (s stopTrial) checkOthersGoOn(ctx context.Context) error {
	if _, err := s.writeAndCopy(ctx, healthyTopic, "later"); err != nil {
		return err
	}
	out, err := s.shell(ctx, "millrace mirror promote "+mirrorName+" --dry-run --topics "+divergedTopic)
	if err == nil {
		return fmt.Errorf("a stopped partition must not be promoted, but the command printed:\n%s", out)
	}
	return nil
}
