//go:build long

package broker_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/sessionless"
)

func TestAReasonIsLeftOutIfItCouldLeakTheRecordOrDelayTheDeadLetter(t *testing.T) {
	q := startShareQueue(t, nil).initialize(1, -1)
	q.createDeadLetterTopic("max.message.bytes", "600")
	q.produce(4)
	leader, group, token := q.client().Broker(1), new("g"), new("token")
	for offset, c := range []struct {
		enable, reason string
		kept           bool
	}{
		{"", "no content", false},
		{"errors.deadletterqueue.copy.record.enable", "no headers", false},
		{"errors.deadletterqueue.copy.headers.enable", "complete", true},
		{"", strings.Repeat("too large ", 60), false},
	} {
		if c.enable != "" {
			q.configure(c.enable, "true")
		}
		q.await("the record is locked", func() bool {
			q.fetchWithoutSession(leader, *group, *token)
			return q.ShareStats().Locked == 1
		})
		reject := []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			{FirstOffset: int64(offset), LastOffset: int64(offset), AcknowledgeTypes: []int8{ackReject}},
		}
		req := &kmsg.ShareAcknowledgeRequest{
			GroupID: group, MemberID: token, ShareSessionEpoch: sessionless.Epoch,
			Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: q.topicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: reject}}}},
		}
		sessionless.SetReason(req, c.reason)
		_, err := leader.Request(q.ctx, req)
		q.must(err)
		q.awaitStoredStart(int64(offset + 1))
		if letter := q.deadLetters(offset + 1)[offset]; strings.Contains(letter, ".worker.reason:"+c.reason) != c.kept {
			t.Errorf("with the reason %q, the dead letter is %s", c.reason, letter)
		}
	}
}
