//go:build long

package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/segment/batch"
)

func TestContentOfDeadLetters(t *testing.T) {
	q := startShareQueue(t, nil, "compression.type", "zstd").initialize(1, -1)
	q.createDeadLetterTopic("max.message.bytes", "600")
	q.configure("share.delivery.count.limit", "2")
	q.produce(3, 3)
	a := q.member("a")
	a.want(a.waiting(), "0-5:1")
	a.ack(nil, 0, 0, ackReject)
	q.awaitStoredStart(1)

	q.configure("errors.deadletterqueue.copy.record.enable", "true")
	a.ack(nil, 1, 1, ackRelease)
	a.want(a.waiting(), "1-1:2")
	a.ack(nil, 1, 1, ackRelease)
	q.awaitStoredStart(2)

	q.configure("errors.deadletterqueue.copy.headers.enable", "true")
	a.ack(nil, 2, 5, ackReject, ackReject, ackAccept, ackReject)
	q.awaitStoredStart(6)

	const headers = " .topic:t .partition:0 .offset:%d .group:g .delivery.count:%d .message:%s"
	rejected := func(offset int) string { return fmt.Sprintf(headers, offset, 1, "Offset rejected by client.") }
	want := []string{
		"=" + rejected(0),
		"1=1" + fmt.Sprintf(headers, 1, 2, "Offset delivery count exceeded the threshold."),
		"2=2 own:2" + rejected(2) + " .copy.of:ID", "3=3 own:3" + rejected(3) + " .copy.of:ID", "5=5 own:5" + rejected(5) + " .copy.of:ID",
	}
	if got := q.deadLetters(len(want)); !slices.Equal(got, want) {
		t.Errorf("dead letters:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestDeadLetterOfARecordThatFitsOnlyIfCompressed(t *testing.T) {
	value := strings.Repeat("x", 2<<20)
	for compression, want := range map[string][]string{"producer": {"=before", "=" + value, "=after"}, "uncompressed": {"=before", "=after"}} {
		t.Run(compression, func(t *testing.T) {
			q := startShareQueue(t, nil).initialize(1, -1)
			q.createDeadLetterTopic("compression.type", compression)
			q.configure("errors.deadletterqueue.copy.record.enable", "true")
			b := batch.NewBuilder()
			b.Codec = batch.Gzip
			for _, v := range []string{"before", value, "after"} {
				b.Add(time.Now().UnixMilli(), nil, []byte(v))
			}
			q.append(b)
			a := q.member("a")
			a.want(a.waiting(), "0-2:1")
			a.ack(nil, 0, 2, ackReject)
			q.await("the others are finished", func() bool {
				s := q.ShareStats()
				return s.Archiving == int64(3-len(want)) && s.WaitingLetters == s.Archiving
			})
			var got []string
			for _, letter := range q.deadLetters(len(want)) {
				got = append(got, strings.Fields(letter)[0])
			}
			if !slices.Equal(got, want) {
				t.Errorf("dead letters: %.20q", got)
			}
		})
	}
}

func TestDeadLetterTopicIsCreated(t *testing.T) {
	q := startShareQueue(t, map[string]string{"errors.deadletterqueue.auto.create.topics.enable": "true"}).initialize(1, -1)
	q.configure("errors.deadletterqueue.topic.name", deadLetterTopic)
	q.produce(1)
	a := q.member("a")
	a.want(a.waiting(), "0-0:1")
	a.ack(nil, 0, 0, ackReject)
	q.awaitStoredStart(1)
	if got := q.deadLetters(1); len(got) != 1 {
		t.Errorf("dead letters: %q", got)
	}
}

// alterDeadLetterTopic sets a config, or deletes it if value is nil.
func (q *shareQueue) alterDeadLetterTopic(key string, value *string) {
	q.t.Helper()
	change := kadm.AlterConfig{Name: key, Value: value}
	if value == nil {
		change.Op = kadm.DeleteConfig
	}
	altered, err := kadm.NewClient(q.client()).AlterTopicConfigs(q.ctx, []kadm.AlterConfig{change}, deadLetterTopic)
	q.must(err)
	q.must(altered[0].Err)
}

// rejectEverything starts a member of a group that copies whole records to its dead-letter topic.
func (q *shareQueue) rejectEverything(group, letterTopic string, topics ...string) {
	q.configureGroup(group, "share.auto.offset.reset", "earliest", "errors.deadletterqueue.topic.name", letterTopic,
		"errors.deadletterqueue.copy.record.enable", "true", "errors.deadletterqueue.copy.headers.enable", "true")
	member := q.client(kgo.ShareGroup(group), kgo.ConsumeTopics(topics...))
	go func() {
		for q.ctx.Err() == nil {
			member.PollFetches(q.ctx).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckReject) })
		}
	}()
}

func TestGroupThatReadsItsOwnDeadLettersWritesOnlyOne(t *testing.T) {
	q := startShareQueue(t, nil)
	q.createDeadLetterTopic()
	q.produce(1)
	q.rejectEverything("g", deadLetterTopic, "t", deadLetterTopic)
	q.await("the dead letter is given up", func() bool { return q.hasLogged("partition=dlq.t-0 offsets=0 records=1 reason=dead_letter_loop") })
	if n := q.ShareStats().DeadLetters; n != 1 {
		t.Errorf("%d dead letters are written", n)
	}
}

func TestDeadLettersDoNotCycleBetweenTwoGroups(t *testing.T) {
	q := startShareQueue(t, nil)
	q.createDeadLetterTopic()
	q.admin.CreateTopic("dlq.other", 1, "errors.deadletterqueue.group.enable", "true")
	q.produce(1)
	q.rejectEverything("g", deadLetterTopic, "t", "dlq.other")
	q.rejectEverything("h", "dlq.other", deadLetterTopic)
	q.await("the dead letter is given up", func() bool { return q.hasLogged("partition=dlq.other-0 offsets=0 records=1 reason=dead_letter_loop") })
	want := "0=0 own:0 .topic:dlq.t .partition:0 .offset:0 .group:h .delivery.count:1 .message:Offset rejected by client. .earlier.topics:t .copy.of:ID"
	if got := q.deadLettersIn("dlq.other", 1); !slices.Equal(got, []string{want}) || q.ShareStats().DeadLetters != 2 {
		t.Errorf("the last of %d dead letters is %q", q.ShareStats().DeadLetters, got)
	}
}
