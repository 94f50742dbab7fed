package meta_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/net/runtest"
	"millrace/replication/quorum"
)

func create(t testing.TB, s *meta.Store, name string, partitions int) *meta.Topic {
	t.Helper()
	if err := s.Commit(func(*meta.Image) ([]meta.Change, error) { return topicChanges(name, partitions), nil }); err != nil {
		t.Fatalf("create %s: %v", name, err)
	}
	return s.Image().Topic(name)
}

func commit(t testing.TB, s *meta.Store, changes ...meta.Change) {
	t.Helper()
	if err := s.Commit(func(*meta.Image) ([]meta.Change, error) { return changes, nil }); err != nil {
		t.Fatalf("commit: %v", err)
	}
}

func topicChanges(name string, partitions int) []meta.Change {
	id := meta.NewID()
	changes := []meta.Change{&meta.TopicRecord{Name: name, ID: id}}
	for i := range partitions {
		changes = append(changes, &meta.PartitionRecord{Partition: int32(i), TopicID: id, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1})
	}
	return changes
}

func set(t testing.TB, s *meta.Store, r meta.Resource, key, value string) {
	t.Helper()
	err := s.Commit(func(*meta.Image) ([]meta.Change, error) {
		return []meta.Change{&meta.ConfigRecord{Resource: r, Key: key, Value: &value}}, nil
	})
	if err != nil {
		t.Fatalf("set %s of %v: %v", key, r, err)
	}
}

func remove(t testing.TB, s *meta.Store, name string) {
	t.Helper()
	err := s.Commit(func(im *meta.Image) ([]meta.Change, error) {
		return []meta.Change{&meta.RemoveTopicRecord{ID: im.Topic(name).ID}}, nil
	})
	if err != nil {
		t.Fatalf("remove %s: %v", name, err)
	}
}

func TestImageAfterARestartIsTheSame(t *testing.T) {
	s, log := metatest.Open(t, nil)
	create(t, s, "a.b", 3)
	create(t, s, "gone", 1)
	create(t, s, "__consumer_offsets", 2)
	set(t, s, meta.Resource{Type: meta.TopicResource, Name: "a.b"}, "retention.ms", "1234")
	set(t, s, meta.Resource{Type: meta.BrokerResource}, "log.segment.bytes", "12345678")
	set(t, s, meta.Resource{Type: meta.GroupResource, Name: "g"}, "consumer.session.timeout.ms", "50000")
	remove(t, s, "gone")

	live, end := s.Image(), log.EndOffset()
	replayed := metatest.Reopen(t, log, nil).Image()
	if live.Version != end-1 || replayed.Version != log.EndOffset()-1 {
		t.Errorf("versions %d and %d, the log ends at %d and %d", live.Version, replayed.Version, end, log.EndOffset())
	}
	for name, im := range map[string]*meta.Image{"live": live, "replayed": replayed} {
		t.Run(name, func(t *testing.T) {
			a := im.Topic("a.b")
			if a == nil || len(a.Partitions) != 3 || a.Partitions[2].Leader != 1 || a.Internal {
				t.Fatalf("topic a.b is %+v", a)
			}
			if im.TopicByID(a.ID) != a || im.TopicBytes([]byte("a.b")) != a {
				t.Error("a.b is not found by id and by bytes")
			}
			if a.Config.RetentionMs != 1234 || a.Config.SegmentBytes != 12345678 {
				t.Errorf("a.b has retention %d and segment size %d", a.Config.RetentionMs, a.Config.SegmentBytes)
			}
			if im.Topic("gone") != nil || len(im.Topics()) != 2 || im.PartitionCount != 5 {
				t.Errorf("image has %d topics, %d partitions", len(im.Topics()), im.PartitionCount)
			}
			if !im.Topic("__consumer_offsets").Internal {
				t.Error("__consumer_offsets is not internal")
			}
			if got := im.Overrides(meta.Resource{Type: meta.GroupResource, Name: "g"})["consumer.session.timeout.ms"]; got != "50000" {
				t.Errorf("group override is %q", got)
			}
			if got := im.Colliding("a_b"); got != "a.b" {
				t.Errorf("a_b collides with %q", got)
			}
			if len(im.Brokers) != 1 || im.Brokers[0].ID != 1 {
				t.Errorf("brokers are %v", im.Brokers)
			}
		})
	}
}

func TestSubscribersSeeEachChangeInOrder(t *testing.T) {
	s, _ := metatest.Open(t, nil)
	var seen []string
	for i := range 2 {
		s.Subscribe(s.Image(), func(prev, next *meta.Image) {
			if s.Image().Version < next.Version {
				t.Error("a subscriber runs before the image is current")
			}
			next.EachChanged(prev, func(old, now *meta.Topic) {
				switch {
				case old == nil:
					seen = append(seen, fmt.Sprintf("%d +%s", i, now.Name))
				case now == nil:
					seen = append(seen, fmt.Sprintf("%d -%s", i, old.Name))
				default:
					seen = append(seen, fmt.Sprintf("%d ~%s", i, now.Name))
				}
			})
		})
	}
	create(t, s, "a", 1)
	published(t, s)
	set(t, s, meta.Resource{Type: meta.TopicResource, Name: "a"}, "retention.ms", "1")
	published(t, s)
	remove(t, s, "a")
	published(t, s)
	if got, want := strings.Join(seen, ","), "0 +a,1 +a,0 ~a,1 ~a,0 -a,1 -a"; got != want {
		t.Errorf("saw %s, want %s", got, want)
	}
}

func published(t *testing.T, s *meta.Store) {
	t.Helper()
	if err := s.AwaitPublished(t.Context(), s.Image().Version); err != nil {
		t.Fatal(err)
	}
}

func TestSlowSubscriberDelaysNoCommitAndSkipsVersions(t *testing.T) {
	s, _ := metatest.Open(t, nil)
	from := s.Image()
	create(t, s, "a", 1)
	entered, release := make(chan string, 2), make(chan struct{})
	s.Subscribe(from, func(prev, next *meta.Image) {
		entered <- fmt.Sprintf("%d to %d", len(prev.Topics()), len(next.Topics()))
		<-release
	})
	first := <-entered
	create(t, s, "b", 1)
	create(t, s, "c", 1)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.AwaitPublished(ended, s.Image().Version); !errors.Is(err, context.Canceled) {
		t.Errorf("while the subscriber runs: %v", err)
	}
	close(release)
	published(t, s)
	if second := <-entered; first != "0 to 1" || second != "1 to 3" {
		t.Errorf("the subscriber went from %s and from %s topics", first, second)
	}
}

func TestCloseEndsWaits(t *testing.T) {
	s, _ := metatest.Open(t, nil)
	waited := make(chan error)
	go func() { waited <- s.AwaitPublished(t.Context(), 1<<40) }()
	s.Close()
	if err := <-waited; !errors.Is(err, quorum.ErrClosed) {
		t.Errorf("wait: %v", err)
	}
	if err := s.Commit(func(*meta.Image) ([]meta.Change, error) { return nil, nil }); !errors.Is(err, meta.ErrNotController) {
		t.Errorf("commit: %v", err)
	}
}

func TestCommitInAnotherEpochIsRefused(t *testing.T) {
	s, _ := metatest.Open(t, nil)
	l, _ := s.Leadership()
	build := func(*meta.Image) ([]meta.Change, error) { return topicChanges("a", 1), nil }
	if err := s.CommitIn(l.Epoch-1, build); !errors.Is(err, meta.ErrNotController) {
		t.Errorf("earlier epoch: %v", err)
	}
	if err := s.CommitIn(l.Epoch, build); err != nil {
		t.Errorf("current epoch: %v", err)
	}
}

func TestConcurrentCommitsSeeEachOther(t *testing.T) {
	s, _ := metatest.Open(t, nil)
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() {
			for i := range 25 {
				var next int64
				err := s.Commit(func(im *meta.Image) ([]meta.Change, error) {
					if i%5 == 0 {
						return []meta.Change{&meta.RemoveTopicRecord{ID: meta.NewID()}}, nil
					}
					next = im.NextProducerID + 1
					return []meta.Change{&meta.ProducerIDsRecord{NextProducerID: next}}, nil
				})
				if (i%5 == 0) != errors.Is(err, meta.ErrRejected) || s.Image().NextProducerID < next {
					t.Errorf("commit %d of %d: %v, and the image has %d", i, next, err, s.Image().NextProducerID)
				}
			}
		})
	}
	wg.Wait()
	if got := s.Image().NextProducerID; got != 400 {
		t.Errorf("400 increments gave %d", got)
	}
}

func TestTopicDeletedAndCreatedInOneCommitHasItsNewIDOnly(t *testing.T) {
	s, log := metatest.Open(t, nil)
	old := create(t, s, "a", 2)
	err := s.Commit(func(*meta.Image) ([]meta.Change, error) {
		return append([]meta.Change{&meta.RemoveTopicRecord{ID: old.ID}}, topicChanges("a", 1)...), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, im := range []*meta.Image{s.Image(), metatest.Reopen(t, log, nil).Image()} {
		if im.TopicByID(old.ID) != nil || im.Topic("a").ID == old.ID || im.PartitionCount != 1 || len(im.Topics()) != 1 {
			t.Errorf("topic is %+v, %d partitions", im.Topic("a"), im.PartitionCount)
		}
	}
}

func TestAnOldImageStaysAsItWas(t *testing.T) {
	s, _ := metatest.Open(t, nil)
	was := create(t, s, "a", 1)
	before := s.Image()
	err := s.Commit(func(*meta.Image) ([]meta.Change, error) {
		return []meta.Change{
			&meta.PartitionChangeRecord{TopicID: was.ID, ISR: []int32{}, Leader: -1, LeaderRecoveryState: -1},
			&meta.PartitionRecord{Partition: 1, TopicID: was.ID, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1},
		}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if p := before.Topic("a").Partitions; len(p) != 1 || p[0].Leader != 1 || len(p[0].ISR) != 1 {
		t.Errorf("old image has %+v", p)
	}
	if p := s.Image().Topic("a").Partitions; len(p) != 2 || p[0].Leader != -1 || p[0].LeaderEpoch != 1 || p[0].PartitionEpoch != 1 || len(p[0].ISR) != 0 {
		t.Errorf("new image has %+v", p)
	}
}

func TestFailedCommitLeavesTheImage(t *testing.T) {
	runtest.SkipIfShort(t)
	failure := errors.New("no space")
	for _, c := range []struct {
		name      string
		fail      func(*metatest.Log)
		uncertain bool
	}{
		{"nothing appended", func(l *metatest.Log) { l.AppendError = failure }, false},
		{"not durable", func(l *metatest.Log) { l.DurableError = failure }, true},
		{"transaction half appended", func(l *metatest.Log) { l.AppendError, l.AppendsLeft = failure, 1 }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, log := metatest.Open(t, nil)
			create(t, s, "before", 1)
			c.fail(log)
			commit := func(name string) error {
				return s.Commit(func(*meta.Image) ([]meta.Change, error) { return topicChanges(name, 17_000), nil })
			}
			if err := commit("a"); !errors.Is(err, failure) || errors.Is(err, meta.ErrUncertain) != c.uncertain {
				t.Fatalf("commit: %v", err)
			}
			if s.Image().Topic("a") != nil || s.Image().Topic("before") == nil {
				t.Error("the image changed")
			}
			log.AppendError, log.DurableError = nil, nil
			if err := commit("b"); err != nil {
				t.Errorf("next commit: %v", err)
			}
			im := metatest.Reopen(t, log, nil).Image()
			if im.Topic("a") != nil || im.Topic("b") == nil || im.Version != log.EndOffset()-1 {
				t.Errorf("after a restart: %d topics, version %d", len(im.Topics()), im.Version)
			}
		})
	}
}

func TestChangeThatDoesNotFitIsNotWritten(t *testing.T) {
	s, log := metatest.Open(t, nil)
	a := create(t, s, "a", 1)
	bad := "many"
	for name, c := range map[string][]meta.Change{
		"topic twice":          topicChanges("a", 1),
		"id twice":             {&meta.TopicRecord{Name: "b", ID: a.ID}},
		"zero id":              {&meta.TopicRecord{Name: "b"}},
		"unknown topic":        {&meta.RemoveTopicRecord{ID: meta.NewID()}},
		"partition gap":        {&meta.PartitionRecord{Partition: 2, TopicID: a.ID}},
		"partition of none":    {&meta.PartitionRecord{TopicID: meta.NewID()}},
		"change of none":       {&meta.PartitionChangeRecord{Partition: 7, TopicID: a.ID}},
		"config of none":       {&meta.ConfigRecord{Resource: meta.Resource{Type: meta.TopicResource, Name: "x"}, Key: "retention.ms"}},
		"config value":         {&meta.ConfigRecord{Resource: meta.Resource{Type: meta.TopicResource, Name: "a"}, Key: "retention.ms", Value: &bad}},
		"producer ids go back": {&meta.ProducerIDsRecord{NextProducerID: -1}},
	} {
		t.Run(name, func(t *testing.T) {
			end, im := log.EndOffset(), s.Image()
			if err := s.Commit(func(*meta.Image) ([]meta.Change, error) { return c, nil }); err == nil {
				t.Error("committed")
			}
			if log.EndOffset() != end || s.Image() != im {
				t.Error("something was written")
			}
		})
	}
}

// A dynamic config that no longer fits the file is left out; those beside it still say how long records live.
func TestConfigsThatFitAreKeptBesideOneThatDoesNot(t *testing.T) {
	s, log := metatest.Open(t, nil)
	set := func(key, value string) meta.Change {
		return &meta.ConfigRecord{Resource: meta.Resource{Type: meta.BrokerResource}, Key: key, Value: &value}
	}
	if err := s.Commit(func(*meta.Image) ([]meta.Change, error) {
		return []meta.Change{set("log.cleaner.min.compaction.lag.ms", "3600000"), set("log.retention.ms", "-1")}, nil
	}); err != nil {
		t.Fatal(err)
	}
	s = metatest.Reopen(t, log, map[string]string{"log.cleaner.max.compaction.lag.ms": "1800000"})
	im := s.Image()
	for key, want := range map[string]string{"log.retention.ms": "-1", "log.cleaner.min.compaction.lag.ms": "0"} {
		if v, _, _ := im.Config.Value(key); v != want {
			t.Errorf("%s is %q, want %q", key, v, want)
		}
	}
	// Nor does it keep anybody from altering others, as long as they fit.
	alter := func(key, value string) error {
		return s.Commit(func(*meta.Image) ([]meta.Change, error) { return []meta.Change{set(key, value)}, nil })
	}
	is := func(key, want string) bool {
		v, _, _ := s.Image().Config.Value(key)
		return v == want
	}
	if err := alter("log.retention.ms", "5"); err != nil || !is("log.retention.ms", "5") {
		t.Errorf("another: %v", err)
	}
	if err := alter("log.cleaner.min.compaction.lag.ms", "1800001"); !errors.Is(err, meta.ErrRejected) {
		t.Errorf("one that does not fit either: %v", err)
	}
	if err := alter("log.cleaner.min.compaction.lag.ms", "7"); err != nil || !is("log.cleaner.min.compaction.lag.ms", "7") {
		t.Errorf("one in its place that fits: %v", err)
	}
}

// Kafka has ids for "not placed yet" and "lost", and a log dir of that id is not there.
func TestKafkasReservedDirectoryIDsAreReadAsUnassigned(t *testing.T) {
	s, log := metatest.Open(t, nil)
	create(t, s, "t", 1)
	for last := range byte(3) {
		if err := s.Commit(func(im *meta.Image) ([]meta.Change, error) {
			return []meta.Change{&meta.PartitionChangeRecord{
				TopicID: im.Topic("t").ID, Leader: meta.LeaderUnchanged, LeaderRecoveryState: -1, Directories: []meta.ID{{15: last}},
			}}, nil
		}); err != nil {
			t.Fatal(err)
		}
		s = metatest.Reopen(t, log, nil)
		im := s.Image()
		if id := im.Topic("t").Partitions[0].Directory(im.NodeID); !id.IsZero() {
			t.Errorf("it is in %s", id)
		}
	}
}

// A topic override that is no longer valid does not block changes to the broker's config, unless it conflicts with them.
func TestBrokerConfigsChangeThoughATopicHasAnOldOverride(t *testing.T) {
	s, log := metatest.Open(t, nil)
	create(t, s, "t", 1)
	set := func(s *meta.Store, of meta.ResourceType, name, key, value string) error {
		return s.Commit(func(*meta.Image) ([]meta.Change, error) {
			return []meta.Change{&meta.ConfigRecord{Resource: meta.Resource{Type: of, Name: name}, Key: key, Value: &value}}, nil
		})
	}
	if err := set(s, meta.TopicResource, "t", "min.compaction.lag.ms", "3600000"); err != nil {
		t.Fatal(err)
	}
	if err := set(s, meta.BrokerResource, "", "log.cleaner.max.compaction.lag.ms", "1800000"); !errors.Is(err, meta.ErrRejected) {
		t.Errorf("a default that contradicts the topic: %v", err)
	}
	s = metatest.Reopen(t, log, map[string]string{"log.cleaner.max.compaction.lag.ms": "1800000"})
	if err := set(s, meta.BrokerResource, "", "log.retention.ms", "1000"); err != nil {
		t.Fatal(err)
	}
	if c := s.Image().Topic("t").Config; c.RetentionMs != 1000 || c.MinCompactionLagMs != 0 {
		t.Errorf("retention %d, least lag %d", c.RetentionMs, c.MinCompactionLagMs)
	}
}

func TestLargeCommitIsAtomic(t *testing.T) {
	runtest.SkipIfShort(t)
	s, log := metatest.Open(t, nil)
	create(t, s, "large", 20_000)
	s = metatest.Reopen(t, log, nil)
	if got := s.Image().PartitionCount; got != 20_000 {
		t.Errorf("replayed %d partitions", got)
	}
	before := s.Image().Version
	log.AppendError, log.AppendsLeft = errors.New("crash"), 1
	if err := s.Commit(func(*meta.Image) ([]meta.Change, error) { return topicChanges("cut", 20_000), nil }); err == nil {
		t.Fatal("the commit took one batch; the test wants several")
	}
	end := log.EndOffset()
	if s.Image().Version != before || end <= before+1 {
		t.Errorf("version went from %d to %d, the log ends at %d", before, s.Image().Version, end)
	}
	log.AppendError = nil
	s = metatest.Reopen(t, log, nil)
	if err := s.AwaitApplied(t.Context(), end); err != nil { // the new leader aborts the transaction unasked
		t.Fatal(err)
	}
	create(t, s, "after", 1)
	im := metatest.Reopen(t, log, nil).Image()
	if im.Topic("after") == nil || im.Topic("cut") != nil || im.Version != log.EndOffset()-1 {
		t.Errorf("after the cut: %d topics, version %d", len(im.Topics()), im.Version)
	}
}

func TestProducerIDsAreNeverGivenTwice(t *testing.T) {
	s, log := metatest.Open(t, nil)
	next := int64(0)
	for range 3 {
		for range 3 {
			first := s.Image().NextProducerID
			err := s.Commit(func(*meta.Image) ([]meta.Change, error) {
				return []meta.Change{&meta.ProducerIDsRecord{NextProducerID: first + 1000}}, nil
			})
			if err != nil || first != next {
				t.Fatalf("allocated %d, %v; want %d", first, err, next)
			}
			next += 1000
		}
		s = metatest.Reopen(t, log, nil)
	}
}

func TestTopicsCreatedOneByOneAreAllThereInOrder(t *testing.T) {
	runtest.SkipIfShort(t)
	const n = 1000
	s, log := metatest.Open(t, nil)
	for i := range n {
		create(t, s, fmt.Sprintf("topic-%04d", (i*617)%n), 1)
		if i == n/2 && len(s.Image().Topics()) != i+1 { // from here on the order is kept up
			t.Errorf("%d topics after %d", len(s.Image().Topics()), i+1)
		}
	}
	for _, im := range []*meta.Image{s.Image(), metatest.Reopen(t, log, nil).Image()} {
		topics := im.Topics()
		if len(topics) != n {
			t.Fatalf("%d topics", len(topics))
		}
		for i, topic := range topics {
			if topic.Name != fmt.Sprintf("topic-%04d", i) || im.Topic(topic.Name) != topic || im.TopicByID(topic.ID) != topic {
				t.Fatalf("topic %d is %s", i, topic.Name)
			}
		}
		if &topics[0].Partitions[0].Replicas[0] != &topics[1].Partitions[0].ISR[0] && im != s.Image() {
			t.Error("equal replicas are not shared")
		}
		if from := im.TopicsFrom("topic-0990x"); len(from) != 9 || from[0].Name != "topic-0991" {
			t.Errorf("%d topics from topic-0990x on", len(from))
		}
	}
}

// 10,000 topics, without syncs.
func BenchmarkCreateTopicsOneByOne(b *testing.B) {
	for b.Loop() {
		s, _ := metatest.Open(b, nil)
		for i := range 10_000 {
			create(b, s, fmt.Sprintf("topic-%05d", i), 1)
		}
	}
}

func BenchmarkReplayOf10000Topics(b *testing.B) {
	s, log := metatest.Open(b, nil)
	for i := range 10_000 {
		create(b, s, fmt.Sprintf("topic-%05d", i), 1)
	}
	for b.Loop() {
		metatest.Reopen(b, log, nil)
	}
}

func TestTopicBytesDoesNotAllocate(t *testing.T) {
	s, _ := metatest.Open(t, nil)
	create(t, s, "orders", 1)
	name, im := []byte("orders"), s.Image()
	if n := testing.AllocsPerRun(100, func() {
		if im.TopicBytes(name) == nil {
			t.Fatal("not found")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestTheIDsOfRemovedTopicsAreKnownAfterAStart(t *testing.T) {
	s, log := metatest.Open(t, nil)
	gone := create(t, s, "a", 2)
	remove(t, s, "a")
	again := create(t, s, "a", 1)
	remove(t, s, "a")
	create(t, s, "a", 1)

	s = metatest.Reopen(t, log, nil)
	removed := s.Image().Removed()
	if _, ok := removed[gone.ID]; !ok || len(removed) != 2 {
		t.Errorf("removed are %v", removed)
	}
	if _, ok := removed[again.ID]; !ok {
		t.Errorf("removed are %v", removed)
	}
}
