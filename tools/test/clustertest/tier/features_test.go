//go:build long

package tier

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/queues"
	ct "millrace/tools/test/clustertest"
)

var allTiered = map[string]string{"log.remote.storage.enable": "true", "log.local.retention.ms": "1"}

func TestViewsLookUpsAndWaitingMessagesWorkAcrossTheSeam(t *testing.T) {
	c := startTiered(t, ct.Options{})
	c.CreateTopic("t", [][]int32{{1, 2}}, tiered("queue.features", "delay,ttl,index")...)
	ct.Must(t, ct.CreateView(t.Context(), c.Client(), "eu", "t", "region = 'eu'"))
	d := ct.WithDelay(c.Cluster)
	d.Send(ct.Keyed("k"), ct.Aged("expired", time.Hour, time.Minute), ct.InRegion(0, "eu job"), ct.DelayedBy(time.Hour, "waiting"))
	filler := ct.SendValues(t, c.Client(), "t", 0, "filler", 40)
	c.awaitPartition("t", "has carried its waiting message forward", func(p tiers.Partition) bool { return p.LocalStart > 3 })
	c.moveTo("t", 3)
	d.WantWaiting("waiting")
	ct.WantPolled(t, c.Client(kgo.ConsumeTopics("t")), slices.Sorted(slices.Values(append(filler, "value of k", "eu job")))...)
	ct.WantPolled(t, c.Client(kgo.ConsumeTopics("eu")), "eu job")
	ct.WantFound(t, c.Client(), queues.FindQuery{Topic: "t", Key: []byte("k")}, "0:0:visible")
}

func TestAQueueDeliversTieredJobsAndDeletesTheirObjects(t *testing.T) {
	c := startTiered(t, ct.Options{Single: true, Props: allTiered})
	settings := queues.DefaultSettings()
	settings.Attempts = 3
	c.CreateQueue(settings)
	jobs := ct.SendValues(t, c.Client(), "t", 0, "job", 4)
	c.awaitOnlyRemote("t")
	queue := c.WorkQueue(c.Client())
	c.WantOutcome(queues.Reject(t.Context(), queue, "", c.ReceiveJob(queue, "job0#1").Receipt), nil)
	c.FinishJobs(jobs[1:]...)
	c.AwaitStart(4)
	ct.WantValues(t, "the dead letters", c.readFrom(t, "dlq.t", 0, 1), jobs[:1])
	c.deleteTopic("dlq.t")
	c.awaitNoObjects()
}

func TestTieredRecordsAreMirroredAndAFailbackGivesUpThoseThatItCuts_Long(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	a, b := startOn(t, s, ct.Options{Props: allTiered}), startOn(t, s, ct.Options{Single: true, Props: allTiered})
	a.CreateTopic("t", ct.OnAll)
	copied := a.send("t", "a", "b")
	a.awaitOnlyRemote("t")
	wantWarning := func(c, source *ct.Cluster, verb mirrors.Verb, text string) {
		if o := c.Mirror(mirrors.Command{Verb: verb, Settings: source.AsSource(), DryRun: true}); !strings.Contains(fmt.Sprint(o), text) {
			t.Errorf("the dry run of %s does not say %q: %+v", verb, text, o)
		}
	}
	wantWarning(b.Cluster, a.Cluster, mirrors.Create, "tiered storage are copied too")
	wantWarning(b.Cluster, a.Cluster, mirrors.Create, "replication factor is 3 on the source, and 1 here")
	b.CopyFrom(a.Cluster)
	b.awaitOnlyRemote("t")
	b.Mirror(mirrors.Command{Verb: mirrors.Failover})
	lost := a.send("t", "lost", "too")
	a.awaitOnlyRemote("t")
	later := b.send("t", "later")
	wantWarning(a.Cluster, b.Cluster, mirrors.Failback, "copied in full")
	a.FailBackFrom(b.Cluster)
	ct.WantValues(t, "the saved cut", a.CommittedValues(a.MirrorStatus().Topics[0].CutTopic, 0), lost)
	a.Mirror(mirrors.Command{Verb: mirrors.Promote})
	back := a.send("t", "back")
	a.awaitOnlyRemote("t")
	a.AwaitISR("t", 0, 1, 2, 3)
	ct.WantValues(t, "the final log", a.CommittedValues("t", 0), copied, later, back)
}

func TestLeadersWithOtherSegmentsContinueEachOthersObjectsAndKnowTheirEpochs_Long(t *testing.T) {
	c := startTiered(t, ct.Options{})
	c.CreateTopic("t", ct.OnAll, tiered("segment.bytes", "1048576", "segment.ms", "700", "segment.jitter.ms", "600")...)
	var values []string
	ends := map[int32]int64{}
	for range 4 {
		leader := c.AwaitISR("t", 0, 1, 2, 3)
		values = append(values, c.send("t", bulkyValues("a", 16)...)...)
		ends[leader.Partition("t", 0).LeaderEpoch] = int64(len(values))
		c.Stop(leader)
		c.Start(leader)
	}
	c.awaitOnlyRemote("t")
	ct.WantValues(t, "the records", c.CommittedValues("t", 0), values)
	for epoch, want := range ends {
		asked := []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: epoch}}
		req := &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "t", Partitions: asked}}}
		if got := c.AwaitISR("t", 0, 1, 2, 3).Do(req).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]; got.EndOffset != want {
			t.Errorf("epoch %d ends at %d, want %d", epoch, got.EndOffset, want)
		}
	}
	ct.Must(t, ct.SetConfigs(t.Context(), c.Client(), "t", "retention.ms", "1"))
	c.awaitNoObjects()
	if starts, _ := kadm.NewClient(c.Client()).ListStartOffsets(t.Context(), "t"); starts["t"][0].Offset != int64(len(values)) {
		t.Errorf("the log starts at %+v", starts)
	}
}
