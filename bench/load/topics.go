package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/wait"
)

// topicsPerRequest bounds create and delete requests, so that thousands of topics do
// not run into the broker's request timeout.
const topicsPerRequest = 256

// partitionsPerRequest keeps a create request well below Kafka's limit of 10,000 metadata records.
const partitionsPerRequest = 1024

// leaderTime is how long new partitions may take to get their leaders.
const leaderTime = 3 * time.Minute

// followerStartTime is how long Kafka's followers may take to begin fetching a new partition, which no request reveals.
// A follower that asks before the leader is ready waits for replica.fetch.backoff.ms (1 s), and so does acks=all.
const followerStartTime = 1500 * time.Millisecond

// withAdmin runs f with an admin client of its own.
func (o *Options) withAdmin(f func(*kadm.Client) error) error {
	cl, err := kgo.NewClient(o.clientOptions()...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return f(kadm.NewClient(cl))
}

// createTopics creates the missing topics and waits until they are ready.
func (o *Options) createTopics(ctx context.Context) error {
	return o.withAdmin(func(adm *kadm.Client) error {
		for names := range slices.Chunk(o.topicNames(), min(max(partitionsPerRequest/o.Partitions, 1), topicsPerRequest)) {
			res, err := adm.CreateTopics(ctx, int32(o.Partitions), int16(o.Replicas), o.TopicConfig, names...)
			if err != nil {
				return fmt.Errorf("create topics: %w", err)
			}
			for _, t := range res {
				if t.Err != nil && !errors.Is(t.Err, kerr.TopicAlreadyExists) {
					return fmt.Errorf("create topic %s: %w %s", t.Topic, t.Err, t.ErrMessage)
				}
			}
		}
		return o.AwaitTopics(ctx, adm)
	})
}

// AwaitTopics waits until every partition has an active leader and a full ISR.
func (o *Options) AwaitTopics(ctx context.Context, adm *kadm.Client) error {
	err := poll(ctx, leaderTime, "a leader for every partition", func() bool { return o.allHaveLeaders(ctx, adm) && o.allLead(ctx, adm) })
	if err == nil && o.Replicas > 1 {
		time.Sleep(followerStartTime)
	}
	return err
}

// allLead reports whether every leader answers ListOffsets for its partitions. Metadata can name a leader before that
// broker has taken the role, and it would refuse records until then.
func (o *Options) allLead(ctx context.Context, adm *kadm.Client) bool {
	ends, err := adm.ListEndOffsets(ctx, o.topicNames()...)
	return err == nil && ends.Error() == nil
}

func (o *Options) allHaveLeaders(ctx context.Context, adm *kadm.Client) bool {
	md, err := adm.Metadata(ctx, o.topicNames()...)
	if err != nil {
		return false
	}
	ready := 0
	for _, t := range md.Topics {
		for _, p := range t.Partitions {
			if p.Err == nil && p.Leader >= 0 && len(p.ISR) == o.Replicas {
				ready++
			}
		}
	}
	return ready >= o.Topics*o.Partitions
}

// deleteTopics deletes this run's topics, ignoring those that do not exist.
func (o *Options) deleteTopics(ctx context.Context) error {
	return o.withAdmin(func(adm *kadm.Client) error {
		for names := range slices.Chunk(o.topicNames(), topicsPerRequest) {
			res, err := adm.DeleteTopics(ctx, names...)
			if err != nil {
				return fmt.Errorf("delete topics: %w", err)
			}
			for _, t := range res {
				if t.Err != nil && !errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
					return fmt.Errorf("delete topic %s: %w", t.Topic, t.Err)
				}
			}
		}
		return nil
	})
}

// ping returns when the broker answers ApiVersions and Metadata.
func (o *Options) ping(ctx context.Context) error {
	return o.withAdmin(func(adm *kadm.Client) error {
		return poll(ctx, o.MaxTime, "a response from the broker", func() bool {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			_, err := adm.BrokerMetadata(ctx)
			return err == nil
		})
	})
}

// poll calls ready ten times per second until it returns true, for at most d.
func poll(ctx context.Context, d time.Duration, what string, ready func() bool) error {
	return wait.ForSuccess(ctx, d, 100*time.Millisecond, func(context.Context) error {
		if ready() {
			return nil
		}
		return fmt.Errorf("wait for %s", what)
	})
}
