//go:build long

package broker_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/outcome"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/feature/queue/waiting"
	"millrace/segment/batch"
)

// rejectWithoutDeadLetterTopic rejects n records after the group's dead-letter topic has been deleted.
func (q *shareQueue) rejectWithoutDeadLetterTopic(n int) {
	q.t.Helper()
	q.createDeadLetterTopic()
	q.configure("errors.deadletterqueue.copy.record.enable", "true")
	_, err := kadm.NewClient(q.client()).DeleteTopic(q.ctx, deadLetterTopic)
	q.must(err)
	q.produce(n)
	a := q.member("a")
	a.want(a.waiting(), fmt.Sprintf("0-%d:1", n-1))
	a.ack(nil, 0, int64(n-1), ackReject)
	q.await("the dead letters wait", func() bool { return q.ShareStats().WaitingLetters == int64(n) })
}

func TestRecordsWaitWhileTheirDeadLetterTopicIsMissingOrDisabled(t *testing.T) {
	q := startShareQueue(t, nil).initialize(1, -1)
	q.rejectWithoutDeadLetterTopic(2)
	q.await("the cause is logged", func() bool { return q.hasLogged(`dead_letter_topic=dlq.t err="the dead-letter topic does not exist"`) })
	q.admin.CreateTopic(deadLetterTopic, 1)
	q.awaitCondition(condition.DeadLettersWaiting, "2 records of t-0: the dead-letter topic does not have errors.deadletterqueue.group.enable=true")
	q.awaitTraces("archiving", "archiving")

	q.alterDeadLetterTopic("errors.deadletterqueue.group.enable", new("true"))
	q.awaitStoredStart(2)
	if got := q.deadLetters(2); len(got) != 2 || !strings.HasPrefix(got[1], "1=1 ") || q.ShareStats().WaitingLetters != 0 {
		t.Errorf("dead letters: %q", got)
	}
	q.wantDropped(nil)
}

func TestWaitingRecordsAreGivenUpWhenTheyAreDeletedOrTheGroupHasNoDeadLetterTopic(t *testing.T) {
	q := startShareQueue(t, nil).initialize(1, -1)
	q.rejectWithoutDeadLetterTopic(3)
	q.trim(kadm.NewClient(q.client()), 2)
	q.awaitStoredStart(2)
	q.configure("errors.deadletterqueue.topic.name", "")
	q.awaitStoredStart(3)
	q.awaitTraces("deleted", "deleted", "given_up rejected")
	q.wantDropped(map[outcome.Outcome]int64{outcome.Deleted: 2, outcome.Rejected: 1})
}

func TestPurgeEndsTheWaitForDeadLettersAndIsNoLoss(t *testing.T) {
	q := startShareQueue(t, nil).initialize(1, -1)
	q.rejectWithoutDeadLetterTopic(2)
	q.produce(1)
	_, err := waiting.PurgeCall.Ask(q.ctx, q.client().SeedBrokers()[0], "t", waiting.PurgeQuery{TopicID: q.topicID[:]})
	q.must(err)
	q.awaitTraces("purged", "purged", "purged")
	q.awaitStoredStart(3)
	q.wantDropped(map[outcome.Outcome]int64{outcome.Purged: 3})
	q.Restart(t)
	q.awaitTraces("purged", "purged", "purged")
}

func TestTraceShowsAPurgeWhileTheGroupHasNoMember(t *testing.T) {
	q := startShareQueue(t, nil, "queue.features", "delay").initialize(1, 0)
	q.produce(2)
	_, err := waiting.PurgeCall.Ask(q.ctx, q.client().SeedBrokers()[0], "t", waiting.PurgeQuery{TopicID: q.topicID[:]})
	q.must(err)
	q.Restart(t)
	q.awaitTraces("purged", "purged")
}

func TestDeadLetterOfADeletedRecordCountsAsALoss(t *testing.T) {
	q := startShareQueue(t, nil).initialize(1, -1)
	q.createDeadLetterTopic()
	q.configure("errors.deadletterqueue.copy.record.enable", "true")
	q.produce(1, 1)
	a := q.member("a")
	a.want(a.waiting(), "0-1:1")
	q.trim(kadm.NewClient(q.client()), 1)
	a.ack(nil, 0, 1, ackReject)
	q.awaitTraces("deleted", "dead_lettered rejected")
	q.wantDropped(map[outcome.Outcome]int64{outcome.Deleted: 1})
}

// A leader that loses its lease for a moment loads the share partition again, and a write of the earlier load can arrive after that.
func TestRecordsThatALateWriteHasFinishedAreKeptForTheLoadedSharePartition(t *testing.T) {
	q := startShareQueue(t, nil, "retention.consumed.groups", "g")
	q.createDeadLetterTopic()
	q.configure("errors.deadletterqueue.copy.record.enable", "true")
	q.produce(1, 1, 1)
	admin := kadm.NewClient(q.client())
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 0, -1)
	q.await("the group has a position", func() bool {
		moved, err := admin.AlterShareGroupOffsets(q.ctx, "g", offsets)
		return err == nil && moved.Error() == nil
	})
	a := q.member("a")
	a.want(a.waiting(), "0-2:1")

	stored := q.storedSummary()
	resp := q.admin.Do(&kmsg.WriteShareGroupStateRequest{Version: 1, GroupID: "g", Topics: []kmsg.WriteShareGroupStateRequestTopic{{
		TopicID: q.topicID, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{StateEpoch: stored.StateEpoch, StartOffset: 3}},
	}}})
	q.must(kerr.ErrorForCode(resp.(*kmsg.WriteShareGroupStateResponse).Topics[0].Partitions[0].ErrorCode))
	logStart := func() int64 {
		starts, _ := admin.ListStartOffsets(q.ctx, "t")
		return starts["t"][0].Offset
	}
	a.ack(nil, 0, 0, ackAccept)
	q.await("a record is deleted", func() bool { return logStart() > 0 })

	a.ack(nil, 1, 1, ackReject)
	if got := q.deadLetters(1); len(got) != 1 || !strings.HasPrefix(got[0], "1=1 ") {
		t.Errorf("dead letters: %q", got)
	}
	a.ack(nil, 2, 2, ackRelease)
	a.want(a.request(), "2-2:2")
	a.ack(nil, 2, 2, ackAccept)
	q.await("all records are deleted", func() bool { return logStart() == 3 })
	q.wantDropped(nil)
}

func TestRefusedDeadLetterWaitsAndDoesNotHoldUpOthers(t *testing.T) {
	incompressible := make([]byte, 3000)
	rand.Read(incompressible)
	for name, c := range map[string]struct {
		config, value string
		key           []byte
	}{
		"too large":                   {"max.message.bytes", "2000", []byte("key")},
		"no key in a compacted topic": {"cleanup.policy", "compact", nil},
	} {
		t.Run(name, func(t *testing.T) {
			q := startShareQueue(t, nil, "retention.consumed.groups", "g").initialize(1, -1)
			q.configure("errors.deadletterqueue.copy.record.enable", "true")
			q.createDeadLetterTopic(c.config, c.value)
			q.produce(1)
			refused := batch.NewBuilder()
			refused.Add(time.Now().UnixMilli(), c.key, incompressible)
			q.append(refused)
			q.produce(2)
			a := q.member("a")
			a.want(a.waiting(), "0-3:1")
			a.ack(nil, 0, 2, ackReject)
			q.awaitTraces("dead_lettered rejected", "archiving", "dead_lettered rejected", "acquired")
			a.ack(nil, 3, 3, ackReject)
			q.awaitTraces("dead_lettered rejected", "archiving", "dead_lettered rejected", "dead_lettered rejected")
			q.await("the cause is logged", func() bool { return q.hasLogged("the dead letter is refused") && q.hasLogged(" offset 1") })

			q.alterDeadLetterTopic(c.config, nil)
			q.awaitStoredStart(4)
			if got := q.deadLetters(4); len(got) != 4 || !strings.Contains(got[3], string(incompressible)) {
				t.Errorf("dead letters: %.40q", got)
			}
		})
	}
}
