package deadletter

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/outcome"
	"millrace/broker/api/share/window"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/net/fair"
	"millrace/replication"
	"millrace/segment/batch"
)

func TestDeadLettersAreDroppedOnlyOnCurrentMetadata(t *testing.T) {
	store, _ := metatest.Open(t, nil) // without a dead-letter topic
	attempts := 0
	w := NewWriter(Options{Image: store.Image, Logger: slog.New(slog.DiscardHandler), AwaitCurrent: func(context.Context) error {
		attempts++
		if attempts < 3 {
			return errors.New("no controller")
		}
		return nil
	}})
	j := &job{Writer: w, group: "g", source: &replication.Partition{}, ranges: []window.Stored{{Cause: window.Rejected}}}
	for len(j.ranges) > 0 {
		if err := j.attempt(t.Context()); (err == nil) != (attempts == 3) {
			t.Fatalf("attempt %d to reach the controller: %v", attempts, err)
		}
	}
	if !slices.Equal(j.finished, []outcome.Range{{Outcome: outcome.Rejected}}) {
		t.Errorf("the outcomes are %+v", j.finished)
	}
}

func TestPathEndsCyclesAndLongChains(t *testing.T) {
	for _, c := range []struct {
		earlier, last, want string
		ok                  bool
	}{
		{"", "", "", true},
		{"a,b", "c", "a,b,c", true},
		{"a,dlq.x", "c", "", false},
		{"a", "dlq.x", "", false},
		{"a,b,c,d,e,f,g,h", "i", "", false},
		{strings.Repeat("a", 3000), "b", "", false},
	} {
		headers := batch.AppendHeader(batch.AppendHeader(nil, pathHeader, []byte(c.earlier)), topicHeader, []byte(c.last))
		if path, ok := pathOf(&batch.Record{HeaderCount: 2, RawHeaders: headers}, "dlq.x"); ok != c.ok || ok && path != c.want {
			t.Errorf("after %.20q and %q: %.20q, %v", c.earlier, c.last, path, ok)
		}
	}
}

// unavailableTopic is a Writer whose topic dlq.stuck answers no call before the test ends. The group "ok" has the topic
// dlq.ok, which answers at once.
type unavailableTopic struct {
	*Writer
	t        *testing.T
	jobs     sync.WaitGroup
	release  chan struct{}
	inFlight atomic.Int64 // the bytes of the calls to dlq.stuck
	calls    atomic.Int64
}

const testMemory = 16 << 20

func newUnavailableTopic(t *testing.T, stuckGroups int) *unavailableTopic {
	store, _ := metatest.Open(t, nil)
	set := func(kind meta.ResourceType, name, key, value string) meta.Change {
		return &meta.ConfigRecord{Resource: meta.Resource{Type: kind, Name: name}, Key: key, Value: &value}
	}
	const topicConfig = "errors.deadletterqueue.topic.name"
	stuck, replicas := meta.ID{7}, []int32{1}
	changes := []meta.Change{set(meta.GroupResource, "ok", topicConfig, "dlq.ok")}
	for name, id := range map[string]meta.ID{"dlq.stuck": stuck, "dlq.ok": {8}} {
		changes = append(changes, &meta.TopicRecord{Name: name, ID: id},
			&meta.PartitionRecord{TopicID: id, Replicas: replicas, ISR: replicas, Leader: 1}, set(meta.TopicResource, name, meta.DeadLetterEnableConfig, "true"))
	}
	for g := range stuckGroups {
		changes = append(changes, set(meta.GroupResource, strconv.Itoa(g), topicConfig, "dlq.stuck"))
	}
	err := store.Commit(func(*meta.Image) ([]meta.Change, error) { return changes, nil })
	if err != nil {
		t.Fatal(err)
	}
	u := &unavailableTopic{t: t, release: make(chan struct{})}
	call := func(_ int32, req kmsg.Request, done func(kmsg.Response, error)) {
		topic := req.(*kmsg.ProduceRequest).Topics[0]
		if topic.TopicID == stuck {
			u.inFlight.Add(int64(len(topic.Partitions[0].Records)))
			u.calls.Add(1)
			<-u.release
		}
		done(&kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: make([]kmsg.ProduceResponseTopicPartition, 1)}}}, nil)
	}
	u.Writer = NewWriter(Options{Image: store.Image, Call: call, MaxBytes: testMemory, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
	return u
}

// recordsPerJob have dead letters that fill more than one batch.
const recordsPerJob = 3000

func (u *unavailableTopic) write(user, group string) {
	ctx, cancel := context.WithTimeout(u.t.Context(), time.Minute)
	defer cancel()
	err := u.Write(ctx, fair.User{Name: user}, group, &replication.Partition{}, []window.Stored{{Last: recordsPerJob - 1}},
		func(int64) string { return "" }, func([]outcome.Range, error) []window.Stored { return nil })
	if err != nil {
		u.t.Errorf("group %s: %v", group, err)
	}
}

// awaitBlocked returns when n jobs wait, either for memory or for their call.
func (u *unavailableTopic) awaitBlocked(n int) {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		_, forGroup := u.memory.groups.Usage()
		_, forUser := u.memory.users.Usage()
		if forGroup+forUser+int(u.calls.Load()) == n {
			return
		}
	}
	u.t.Error("timed out waiting until all jobs are blocked")
}

func TestUnavailableTopicHoldsOnlyItsShareOfTheMemory(t *testing.T) {
	for name, c := range map[string]struct {
		users, groups, partitions int
		maxBytes                  int64
		unaffected                string // a user whose group "ok" must go on
	}{
		"one group":  {1, 1, 20, testMemory / groupsPerNode, "0"},
		"one user":   {1, 10, 4, testMemory / 2, "other"},
		"many users": {10, 10, 4, testMemory, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u, jobs := newUnavailableTopic(t, c.groups), c.groups*c.partitions
			for i := range jobs {
				u.jobs.Go(func() { u.write(strconv.Itoa(i%c.users), strconv.Itoa(i%c.groups)) })
			}
			u.awaitBlocked(jobs)
			if got := u.inFlight.Load(); got > c.maxBytes {
				t.Errorf("%d bytes are in flight, want at most %d", got, c.maxBytes)
			}
			if c.unaffected != "" {
				u.write(c.unaffected, "ok")
				jobs++
			}
			close(u.release)
			u.jobs.Wait()
			held, _ := u.memory.users.Usage()
			if got := u.Written.Load(); got != int64(jobs*recordsPerJob) || held != 0 {
				t.Errorf("%d of %d dead letters are written, and %d bytes are held", got, jobs*recordsPerJob, held)
			}
		})
	}
}
