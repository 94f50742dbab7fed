package clustertest

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"millrace/broker/decompress"
	"millrace/broker/extension"
	"millrace/broker/extension/mirrors"
	"millrace/segment/batch"
)

// The tests of this file use partition 0 of the topic t.

func (c *Cluster) failBackFrom(other *Cluster) {
	c.t.Helper()
	c.mirror(mirrors.Command{Verb: mirrors.Failback, Settings: other.asSource()})
	c.awaitCopy(other, "t", 0)
}

// startPromotion returns when a promotion has made the source read-only. An open transaction must keep it waiting.
func (c *Cluster) startPromotion(source *Cluster) <-chan mirrors.Outcome {
	req := extension.NewRequest(extension.MirrorCommandResourceType, mirrorName, mirrors.Command{Verb: mirrors.Promote})
	client, ended := c.Client(kgo.RequestTimeoutOverhead(Timeout)), make(chan mirrors.Outcome, 1)
	go func() {
		var o mirrors.Outcome
		if resp, err := client.SeedBrokers()[0].Request(c.t.Context(), req); err == nil {
			_ = extension.ReadAnswer(resp.(*kmsg.DescribeConfigsResponse), &o) // an error leaves it empty
		}
		ended <- o
	}()
	source.Await("the source is read-only", func() bool { return source.Node(1).Logged("config changed", "read.only") })
	return ended
}

func (c *Cluster) awaitNote(part string) {
	c.t.Helper()
	c.Await("the status says "+part, func() bool {
		m := c.mirrorStatus()
		return slices.ContainsFunc(append(m.Problems, m.Warnings...), func(n mirrors.Note) bool { return strings.Contains(n.Message, part) })
	})
}

// describeACLs returns the principal and the resource's name of each ACL.
func (c *Cluster) describeACLs() (texts []string) {
	for _, r := range c.Node(1).Do(&kmsg.DescribeACLsRequest{
		Version: 3, ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}).(*kmsg.DescribeACLsResponse).Resources {
		for _, acl := range r.ACLs {
			texts = append(texts, acl.Principal+" "+r.ResourceName)
		}
	}
	return texts
}

func TestTheGroupsOfAViewAreCopiedAndMovedBackToACut(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	must(t, createView(t.Context(), a.Client(), "eu", "t", "region = 'eu'"))
	there, here := kadm.NewClient(a.Client()), kadm.NewClient(b.Client())
	commit := func(group string, offset int64) {
		var offsets kadm.Offsets
		offsets.AddOffset("eu", 0, offset, -1)
		must(t, there.CommitAllOffsets(t.Context(), group, offsets))
	}
	isAt := func(admin *kadm.Client, group string, want int64) func() bool {
		return func() bool {
			offsets, _ := admin.FetchOffsets(t.Context(), group) // an error leaves it empty
			got, found := offsets.Lookup("eu", 0)
			return found && got.At == want
		}
	}
	sendValues(t, a.Client(), "t", 0, "copied", 10)
	commit("early", 4)
	b.copyFrom(a)
	b.Await("the offset is copied", isAt(here, "early", 4))
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	sendValues(t, a.Client(), "t", 0, "lost", 10)
	commit("late", 20)
	sendValues(t, b.Client(), "t", 0, "later", 30)
	a.failBackFrom(b)
	a.Await("the offset is back at the cut", isAt(there, "late", 10))
	a.mirror(mirrors.Command{Verb: mirrors.Delete, DeleteTopics: true})
}

func TestAFailbackCopiesAgainWhatOnlyTheOldClusterHasDeleted(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		deletedBelow int64
		retentionMs  string // of the new cluster
		wantStart    int64
	}{"some": {5, "-1", 0}, "all": {10, "86400000", 0}, "expired anyway": {5, "86400000", 5}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := Start(t, Options{}), Start(t, Options{Single: true})
			a.CreateTopic("t", onAll)
			for range 5 { // the later records keep their segment
				must(t, a.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Timestamp: time.Now().Add(-48 * time.Hour)}).FirstErr())
			}
			sendValues(t, a.Client(), "t", 0, "w", 5)
			b.startCopying(a)
			b.mirror(mirrors.Command{Verb: mirrors.Failover})
			must(t, setConfigs(t.Context(), b.Client(), "t", "retention.ms", x.retentionMs))
			deleteRecords(t, a, "t", 0, x.deletedBelow)
			a.mirror(mirrors.Command{Verb: mirrors.Failback, Settings: b.asSource()})
			a.mirror(mirrors.Command{Verb: mirrors.Promote})
			if got := a.storedLog("t", 0); got.start != x.wantStart || len(a.committedValues("t", 0)) != int(10-x.wantStart) {
				t.Errorf("the log has the offsets %d to %d", got.start, got.end-1)
			}
		})
	}
}

// restoreSource copies the values lost, and pauses. It then restores the source to before those values, and writes the others.
func (c *Cluster) restoreSource(a *Cluster, lost []string, others ...string) {
	n, backup := a.Node(1), c.t.TempDir()
	n.produce("t", "kept")
	a.Stop(n)
	must(c.t, os.CopyFS(backup, os.DirFS(n.Dirs[0])))
	a.Start(n)
	n.produce("t", lost...)
	c.startCopying(a)
	c.pauseCopying()
	a.Stop(n)
	must(c.t, errors.Join(os.RemoveAll(n.Dirs[0]), os.CopyFS(n.Dirs[0], os.DirFS(backup))))
	a.Start(n)
	n.produce("t", others...)
}

func TestASourceThatWasRestoredFromABackupStopsTheMirror(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	b.restoreSource(a, []string{"lost"}, "else")
	a.commitWith("g", 2, -1, "")
	b.mirror(mirrors.Command{Verb: mirrors.Resume})
	if len(b.promotionObstacles()) == 0 {
		t.Fatal("the copy was promoted")
	}
	b.awaitReason(mirrors.Stopped, "the source has lost records")
	b.wantCommittedIn("g", -1)

	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	a.failBackFrom(b)
	wantValues(t, "the saved cut", a.committedValues(a.mirrorStatus().Topics[0].CutTopic, 0), []string{"kept", "else"})
}

func TestATopicThatIsCreatedDuringOrAfterAPromotionIsReported(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	txn := a.Client(longTransactions...)
	transact(t, txn, "t", "v", 1)
	b.copyFrom(a)
	ended := b.startPromotion(a)
	a.CreateTopic("during", onFirst)
	a.Node(1).produce("during", "v")
	endTransaction(t, txn, kgo.TryCommit)
	if o := <-ended; len(o.Obstacles) == 0 && b.Node(1).Partition("during", 0).Leader < 0 {
		t.Fatal("the promotion has left a topic behind")
	}
	b.mirror(mirrors.Command{Verb: mirrors.Promote})
	b.wantValues("during", 0, "v")
	a.CreateTopic("after", onFirst)
	a.Node(1).produce("after", "v")
	b.awaitNote("did not know when it ended")
}

func TestTheSourceBecomesWritableAgainAfterAPromotionHasCrashed(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	transact(t, a.Client(longTransactions...), "t", "v", 1)
	b.copyFrom(a)
	b.startPromotion(a)
	a.Stop(a.Nodes...) // so that not even a broker that is closing can undo it
	b.Crash(b.Nodes...)
	a.Start(a.Nodes...)
	b.Start(b.Nodes...)
	a.Await("the source takes records", func() bool { return a.Node(1).tryProduce("t", acksAll, Timeout, "v") == 0 })
}

func TestRecordsThatASecondFailoverLeavesBehindAreReported(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	a.Node(1).produce("t", "first")
	b.copyFrom(a)
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	a.failBackFrom(b)
	a.mirror(mirrors.Command{Verb: mirrors.Failover})
	b.Node(1).produce("t", "left", "behind")
	a.awaitNote("has left 2 records")
}

func TestACopyOfACopyIsNotPromoted(t *testing.T) {
	a, b := startTwoSites(t)
	c := Start(t, Options{Single: true})
	a.CreateTopic("t", onFirst)
	b.copyFrom(a)
	c.copyFrom(b)
	wantNoteWith(t, c.promotionObstacles(), "itself a copy")
}

func TestAFailbackSavesBatchesThatItsHeadersWouldMakeTooLarge(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	a.Node(1).produce("t", "first")
	b.copyFrom(a)
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	const many = 200_000
	for _, values := range [][]string{slices.Repeat([]string{"v"}, many), {strings.Repeat("v", decompress.SmallBytes)}} {
		w := batch.NewBuilder()
		w.Codec = batch.Zstd
		for _, v := range values {
			w.Add(batch.NoTimestamp, nil, []byte(v))
		}
		req := produceRequest("t", acksAll, Timeout, "v")
		built, err := w.Build(nil)
		must(t, err)
		req.Topics[0].Partitions[0].Records = built
		wantCode(t, "produce", a.Node(1).Do(req).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, nil)
	}
	a.failBackFrom(b)
	saved := a.storedLog(a.mirrorStatus().Topics[0].CutTopic, 0)
	for _, x := range saved.batches {
		must(t, batch.ForEach(x, decompress.SmallBytes+32, func(*batch.Record) error { return nil }))
	}
	if saved.end != many+1 {
		t.Errorf("%d records were saved", saved.end)
	}
}

func TestTheSavedRecordsOfAFailbackHaveNoFurtherReaders(t *testing.T) {
	t.Parallel()
	a, b := startWithUsers(t, Options{Single: true}), startWithUsers(t, Options{Single: true})
	a.CreateTopic("t", onFirst)
	n := a.Node(1)
	n.produce("t", "first")
	b.copyFrom(a)
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	n.produce("t", "secret")
	prefixed, denied := writeACL(kmsg.ACLPermissionTypeAllow, "User:alice", "t."), writeACL(kmsg.ACLPermissionTypeDeny, "User:bob", "t")
	prefixed.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	prefixed.Operation, denied.Operation = kmsg.ACLOperationRead, kmsg.ACLOperationRead
	n.createACLs(prefixed, denied)
	n.allow("bob", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "*")
	a.CreateTopic("t.own", onFirst) // so that these ACLs stay
	a.failBackFrom(b)
	for _, user := range []string{"alice", "bob"} {
		client := a.Client(kgo.SeedBrokers(n.usersAddr()), kgo.SASL(plain.Auth{User: user, Pass: user}.AsMechanism()),
			kgo.ConsumeTopics(a.mirrorStatus().Topics[0].CutTopic))
		if err := client.PollFetches(t.Context()).Err(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("%s has read the saved records with %v", user, err)
		}
	}
	a.awaitNote("User:bob on *")

	// The source's later ACLs apply to the saved records as they do to the original.
	cut := a.mirrorStatus().Topics[0].CutTopic
	prefixed.ResourceName, denied.Principal = cut[:3], "User:carol"
	b.Node(1).createACLs(prefixed, denied)
	a.Await("the denial is copied", func() bool { return slices.Contains(a.describeACLs(), "User:carol "+cut) })
	if got := a.describeACLs(); slices.Contains(got, "User:alice "+cut[:3]) {
		t.Errorf("the ACLs are %q", got)
	}
}

func TestARightThatWasRevokedOnEitherSiteStaysRevokedAfterAFailback(t *testing.T) {
	t.Parallel()
	a, b := startWithUsers(t, Options{Single: true}), startWithUsers(t, Options{Single: true})
	awaitUsers := func(c *Cluster, want ...string) {
		t.Helper()
		c.Await(fmt.Sprint("only these users have ACLs: ", want), func() bool {
			var got []string
			for _, text := range c.describeACLs() {
				got = append(got, strings.Fields(text)[0])
			}
			slices.Sort(got)
			return slices.Equal(slices.Compact(got), want)
		})
	}
	a.CreateTopic("t", onFirst)
	for _, user := range []string{"alice", "bob"} {
		a.Node(1).allow(user, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "*")
		a.Node(1).allow(user, kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "g")
	}
	b.copyFrom(a)
	awaitUsers(b, "User:alice", "User:bob")
	b.Await("the mirror knows that it has all ACLs", func() bool { return b.mirrorStatus().Exact.ACLs })
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	b.Node(1).deleteACLsOf("User:alice")
	b.Node(1).allow("carol", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t")
	a.failBackFrom(b)
	a.mirror(mirrors.Command{Verb: mirrors.Promote})
	awaitUsers(a, "User:bob", "User:carol")
	a.Node(1).deleteACLsOf("User:carol")
	b.failBackFrom(a)
	awaitUsers(b, "User:bob")
}

func TestAPartitionThatWasAddedDuringAPauseSkipsNothing(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	b.copyFrom(a)
	b.pauseCopying()
	_, err := kadm.NewClient(a.Client()).UpdatePartitions(t.Context(), 2, "t")
	must(t, err)
	sendValues(t, a.Client(), "t", 1, "v", 10)
	deleteRecords(t, a, "t", 1, 9)
	b.mirror(mirrors.Command{Verb: mirrors.Resume})
	b.awaitMirror("stops", "t", 1, func(p mirrors.Partition) bool { return strings.Contains(p.Reason, "offsets 0 to 8") })
}

func TestCommandsOnTheWrongSiteChangeNothingAndSaySo(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	b.copyFrom(a)
	b.wantObstacle(mirrors.Command{Verb: mirrors.Resume, Topics: mirrors.Filter{Include: []string{"typo*"}}}, "no topic")
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	b.wantObstacle(mirrors.Command{Verb: mirrors.Failback, Settings: a.asSource()}, "run the failback on the old cluster")
	a.failBackFrom(b)
	a.wantObstacle(mirrors.Command{Verb: mirrors.Failback, Settings: b.asSource()}, "done already")
	a.mirror(mirrors.Command{Verb: mirrors.Promote})
	b.wantObstacle(mirrors.Command{Verb: mirrors.Failover}, "another cluster has taken it over")
	b.wantObstacle(mirrors.Command{Verb: mirrors.Promote}, "another cluster has taken it over")
}

func TestTheSourceControlsNoRightsOnWhatIsThisClustersOwn(t *testing.T) {
	t.Parallel()
	a, b := startWithUsers(t, Options{Single: true}), startWithUsers(t, Options{Single: true})
	a.CreateTopic("t", onFirst)
	a.CreateTopic("moved", onFirst)
	b.CreateTopic("own", onFirst)
	there, here := a.Node(1), b.Node(1)
	there.allow("revoked", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "moved")
	there.allow("kept", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "moved")
	there.allow("bob", kmsg.ACLOperationAll, kmsg.ACLResourceTypeUser, "Role:r")
	there.createACLs(writeACL(kmsg.ACLPermissionTypeDeny, "Role:r", "t"))
	here.createACLs(writeACL(kmsg.ACLPermissionTypeAllow, "Role:r", "own"))
	create := mirrors.Command{Verb: mirrors.Create, Settings: a.asSource()}
	b.wantObstacle(create, "--groups")
	create.Settings.Groups.Include = []string{"app.*"}
	b.mirror(create)
	b.mirror(mirrors.Command{Verb: mirrors.Promote, Topics: mirrors.Filter{Include: []string{"moved"}}})
	here.deleteACLsOf("User:revoked")
	there.deleteACLsOf("User:kept")
	there.allow("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "*")
	want := []string{"Role:r own", "Role:r t", "User:alice app.", "User:bob t", "User:kept moved"}
	b.Await(fmt.Sprintf("the ACLs are %q", want), func() bool { return slices.Equal(slices.Sorted(slices.Values(b.describeACLs())), want) })
}

func TestATransactionThatAFailbackHasAbortedCannotCommit(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	txn := a.Client(longTransactions...)
	transact(t, txn, "t", "v", 1)
	b.copyFrom(a)
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	a.failBackFrom(b)
	a.mirror(mirrors.Command{Verb: mirrors.Promote})
	wantError(t, "the commit", txn.EndTransaction(t.Context(), kgo.TryCommit), kerr.ProducerFenced)
	next := a.Client(longTransactions...)
	values := transact(t, next, "t", "w", 1)
	endTransaction(t, next, kgo.TryCommit)
	a.Await("the marker is written", func() bool { return a.storedLog("t", 0).end == 7 })
	wantValues(t, "the log", a.committedValues("t", 0), values)
}

func TestAPromotionNamesTheGroupsThatAreFurtherHere(t *testing.T) {
	a, b := startTwoSites(t)
	a.CreateTopic("t", onFirst)
	sendValues(t, a.Client(), "t", 0, "v", 10)
	a.commitWith("app", 4, -1, "")
	b.copyFrom(a)
	b.awaitCommittedIn("app", 4)
	b.commitWith("app", 10, -1, "")
	wantNoteWith(t, b.promotionObstacles(), "beyond their offsets on the source: app")
	_, err := kadm.NewClient(b.Client()).DeleteGroup(t.Context(), "app")
	must(t, err)
	b.mirror(mirrors.Command{Verb: mirrors.Promote})
	b.wantCommittedIn("app", 4)
}

func TestARestoredSourceIsNoticedAlthoughCompactionHasRemovedTheLastBatch(t *testing.T) {
	t.Parallel()
	a, b := Start(t, Options{Single: true, Props: frequentCleaning}), Start(t, Options{Single: true})
	a.CreateTopic("t", onFirst, eagerlyCompacted...)
	b.restoreSource(a, []string{"first", "second"}, "a", "x")
	a.fillSegment()
	a.fillSegment()
	a.awaitCompacted("x")
	b.mirror(mirrors.Command{Verb: mirrors.Resume})
	b.awaitReason(mirrors.Stopped, "the source has lost records")
}

func TestAPromotionThatFailsLeavesTheSourceReadOnlyForAnotherMirror(t *testing.T) {
	a, b := startTwoSites(t)
	c := Start(t, Options{Single: true})
	a.CreateTopic("t", onFirst)
	a.CreateTopic("busy", onFirst)
	transact(t, a.Client(longTransactions...), "busy", "v", 1)
	b.copyFrom(a)
	c.copyFrom(a)
	ended := b.startPromotion(a)
	c.mirror(mirrors.Command{Verb: mirrors.Promote, Topics: mirrors.Filter{Include: []string{"t"}}})
	wantNoteWith(t, (<-ended).Obstacles, "a transaction is open")
	a.Await("the other topic takes records", func() bool { return a.Node(1).tryProduce("busy", acksAll, Timeout, "v") == 0 })
	wantCode(t, "produce", a.Node(1).tryProduce("t", acksAll, Timeout, "v"), kerr.PolicyViolation)
}

func TestAPromotionAfterAFailbackRefusesRightsThatMayHaveBeenRevoked(t *testing.T) {
	t.Parallel()
	a, b := startWithUsers(t, Options{Single: true}), startWithUsers(t, Options{Single: true})
	a.CreateTopic("t", onFirst)
	for _, c := range []*Cluster{a, b} {
		c.Node(1).allow("alice", kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, "kafka-cluster")
	}
	b.copyFrom(a)
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	b.Node(1).deleteACLsOf("User:alice")
	a.failBackFrom(b)
	wantNoteWith(t, a.promotionObstacles(), "User:alice on kafka-cluster")
	a.mirror(mirrors.Command{Verb: mirrors.Promote, KeepACLs: true})
}

func TestTheSourceAddsNoGroupACLsOnceThisClusterHasTopicsOfItsOwn(t *testing.T) {
	t.Parallel()
	a, b := startWithUsers(t, Options{Single: true}), startWithUsers(t, Options{Single: true})
	a.CreateTopic("t", onFirst)
	b.copyFrom(a)
	b.CreateTopic("own", onFirst)
	a.Node(1).allow("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "*")
	wantNoteWith(t, b.promotionObstacles(), "--groups")
	b.awaitNote("1 ACLs on groups")
	if got := b.describeACLs(); len(got) > 0 {
		t.Errorf("the ACLs are %q", got)
	}
	alter := mirrors.Command{Verb: mirrors.Alter, Settings: a.asSource()}
	alter.Settings.Groups.Include = []string{"app.*"}
	b.mirror(alter)
	b.mirror(mirrors.Command{Verb: mirrors.Promote})
	wantValues(t, "the ACLs", b.describeACLs(), []string{"User:alice app."})
}

func TestACopyIsNotPromotedIfTheSourceHasCompactedItsNextRecordsUnobserved(t *testing.T) {
	t.Parallel()
	a, b := Start(t, Options{Single: true, Props: frequentCleaning}), Start(t, Options{Single: true})
	a.CreateTopic("t", onFirst, eagerlyCompacted...)
	a.Node(1).produce("t", "deleted")
	b.startCopying(a)
	b.Stop(b.Nodes...)
	stopped := time.Now()
	must(t, setConfigs(t.Context(), a.Client(), "t", "delete.retention.ms", "500"))
	must(t, a.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("d")}).FirstErr())
	a.fillSegment()
	a.awaitCompacted("") // the tombstone
	must(t, setConfigs(t.Context(), a.Client(), "t", "delete.retention.ms", "86400000"))
	time.Sleep(time.Until(stopped.Add(10 * time.Second))) // a shorter outage does not count
	b.Start(b.Nodes...)
	b.awaitNote("out of contact")
	wantNoteWith(t, b.promotionObstacles(), "may lack tombstones")
	b.mirror(mirrors.Command{Verb: mirrors.Resume, SkipDeleted: true})
	b.mirror(mirrors.Command{Verb: mirrors.Promote})
}

func TestAFailbackGoesOnUnderANewLeaderAlthoughTheOffsetsAfterItsCutAreCompacted(t *testing.T) {
	t.Parallel()
	a, b := Start(t, Options{}), Start(t, Options{Single: true, Props: frequentCleaning})
	a.CreateTopic("t", onAll, eagerlyCompacted...)
	a.Node(1).produce("t", "common")
	producer := a.Client(longTransactions...)
	must(t, producer.BeginTransaction())
	sendValues(t, producer, "t", 0, "aborted", 1) // the cut moves back to this record
	b.startCopying(a)
	b.mirror(mirrors.Command{Verb: mirrors.Failover})
	a.Node(1).produce("t", "lost")
	b.fillSegment()
	b.awaitCompacted("aborted0")
	a.failBackFrom(b)

	a.Stop(a.AwaitISR("t", 0, 1, 2, 3))
	b.Node(1).produce("t", "y")
	a.awaitCopy(b, "t", 0)
}

// A cluster that is formatted again with its old ID looks like this.
func TestACopyKeepsItsACLsWhenTheSourceHasLostAllItsTopics(t *testing.T) {
	t.Parallel()
	a, b := startWithUsers(t, Options{Single: true}), startWithUsers(t, Options{Single: true})
	a.CreateTopic("t", onFirst)
	a.Node(1).allow("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t")
	b.copyFrom(a)
	b.Await("the ACL is copied", func() bool { return len(b.describeACLs()) == 1 })
	_, err := kadm.NewClient(a.Client()).DeleteTopic(t.Context(), "t")
	must(t, err)
	a.Node(1).deleteACLsOf("User:alice")
	b.Await("the status says that the ACLs stay", func() bool {
		if len(b.describeACLs()) == 0 {
			t.Fatal("the copy has lost its ACL")
		}
		return strings.Contains(fmt.Sprint(b.mirrorStatus().Warnings), "ACLs and quotas stay")
	})
}
