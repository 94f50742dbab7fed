package clustertest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/runtest"
)

// deliveries counts how often the members of the group g have received each value.
type deliveries struct {
	c      *Cluster
	mu     sync.Mutex
	counts map[string]int
}

func (d *deliveries) count(value string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.counts[value]
}

// startMember starts a consumer that commits before it gives up partitions, and waits until it has received a record.
func (d *deliveries) startMember(opts ...kgo.Opt) (stop func()) {
	client := d.c.Client(append(opts, kgo.ConsumerGroup("g"), kgo.HeartbeatInterval(100*time.Millisecond), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsRevoked(func(ctx context.Context, cl *kgo.Client, _ map[string][]int32) {
			if err := cl.CommitUncommittedOffsets(ctx); err != nil {
				d.c.t.Logf("commit before revoking: %v", err)
			}
		}))...)
	ctx, cancel := context.WithCancel(context.Background())
	received := false
	var polling sync.WaitGroup
	polling.Go(func() {
		for ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				d.mu.Lock()
				defer d.mu.Unlock()
				if d.counts[string(r.Value)]++; d.counts[string(r.Value)] > 1 {
					member, epoch := client.GroupMetadata()
					d.c.t.Logf("%s: %s at offset %d was delivered again, to %s in epoch %d",
						time.Now().Format(time.StampMilli), r.Value, r.Offset, member, epoch)
				}
				received = true
			})
			client.AllowRebalance()
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		polling.Wait()
		client.Close()
	})
	d.c.t.Cleanup(stop)
	d.c.Await("the new member receives a record", func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return received
	})
	return stop
}

func (c *Cluster) awaitStableGroup(groupType string) {
	c.t.Helper()
	req := &kmsg.ListGroupsRequest{Version: 5, TypesFilter: []string{groupType}, StatesFilter: []string{"Stable"}}
	c.Await("the group is a stable "+groupType+" group", func() bool {
		return slices.ContainsFunc(c.Running(), func(n *Node) bool { return len(n.Do(req).(*kmsg.ListGroupsResponse).Groups) == 1 })
	})
}

func TestRollingMigrationBetweenGroupProtocolsDeliversEachRecordOnce(t *testing.T) {
	runtest.SkipUnlessLong(t)
	t.Parallel()
	c := Start(t, Options{Props: QuickConsumerGroups()})
	c.CreateTopic("t", [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}})
	load, d := c.startLoad("t", 3), &deliveries{c: c, counts: map[string]int{}}
	classic := []kgo.Opt{kgo.ConsumeTopics("t")}
	consumer := []kgo.Opt{kgo.ConsumeTopics("t"), kgo.ServerSideBalancer()}
	members := []func(){d.startMember(classic...), d.startMember(classic...)}
	roll := func(groupType string, opts []kgo.Opt) {
		for i, stop := range members {
			members[i] = d.startMember(opts...)
			c.awaitStableGroup("consumer")
			stop()
		}
		c.awaitStableGroup(groupType)
	}
	c.awaitStableGroup("classic")
	roll("consumer", consumer)

	// The group is stable for the coordinator before a member has fetched the offsets of its new partitions. If the
	// coordinator crashes during that request, franz-go may give up all its partitions without a commit, and then rightly
	// reads some records again. So wait until the members read from every partition.
	load.awaitProgress(2)
	for _, records := range load.snapshot() {
		newest := string(records[len(records)-1].Value)
		c.Await(newest+" is delivered", func() bool { return d.count(newest) > 0 })
	}
	coordinator := c.AwaitISR("__consumer_offsets", 0, 1, 2, 3)
	c.Crash(coordinator)
	c.awaitStableGroup("consumer")
	roll("classic", classic)

	load.awaitProgress(5)
	load.stop()
	for _, r := range slices.Concat(load.snapshot()...) {
		value := string(r.Value)
		c.Await(value+" is delivered", func() bool { return d.count(value) > 0 })
		if n := d.count(value); n != 1 {
			t.Fatalf("%s was delivered %d times", value, n)
		}
	}
}

func TestRegularExpressionOfAConsumerGroupMatchesANewTopic(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Single: true, Props: QuickConsumerGroups()})
	d, producer := &deliveries{c: c, counts: map[string]int{}}, c.Client()
	create := func(topic string) {
		c.CreateTopic(topic, [][]int32{{1}})
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(topic)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	create("orders-1")
	d.startMember(kgo.ConsumeTopics("^orders-[0-9]$"), kgo.ConsumeRegex(), kgo.ServerSideBalancer())
	c.awaitStableGroup("consumer")
	create("orders-x")
	create("orders-2")
	c.Await("the new topic is consumed", func() bool { return d.count("orders-2") == 1 })
	if d.count("orders-x") > 0 {
		t.Fatal("a topic that does not match was consumed")
	}
}
