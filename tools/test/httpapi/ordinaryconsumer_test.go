package httpapi

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/runtest"
	"millrace/tools/client/queues"
)

func TestAnOrdinaryConsumerOfAQueueIsToldWhyItIsRefused(t *testing.T) {
	q := startForWorkers(t).create("thumbs", nil)
	const reason = "thumbs is a queue"
	isLogged := func(client string) bool {
		return slices.ContainsFunc(q.node.LogLines(), func(line string) bool {
			return strings.Contains(line, "refused a member") && strings.Contains(line, "client="+client) && strings.Contains(line, reason)
		})
	}

	classic := kafka(t, q.node, kgo.ClientID("classic"), kgo.ConsumerGroup("thumbs"), kgo.ConsumeTopics("thumbs"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := classic.PollFetches(ctx).Err(); !strings.Contains(err.Error(), kerr.InconsistentGroupProtocol.Message) {
		t.Errorf("the classic consumer got %v", err)
	}
	runtest.Until(t, time.Minute, "the classic consumer is logged", func() bool { return isLogged("classic") })

	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.RebalanceTimeoutMillis, req.SubscribedTopicNames = "thumbs", "m", 10_000, []string{"thumbs"}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	resp, err := req.RequestWith(ctx, kafka(t, q.node, kgo.ClientID("modern")))
	if err != nil || resp.ErrorCode != kerr.GroupIDNotFound.Code || !strings.Contains(*resp.ErrorMessage, reason) || !isLogged("modern") {
		t.Errorf("got %+v, %v, and the log %q", resp, err, q.node.LogLines())
	}
}

func TestALockOfMinutesNeedsNoConfig(t *testing.T) {
	q := startForWorkers(t).create("video", func(s *queues.Settings) { s.LockMs = (5 * time.Minute).Milliseconds() })
	q.send("film")
	if left := time.Until(time.UnixMilli(q.receive("wait=30", "film#1")[0].LockedUntil)); left < 4*time.Minute {
		t.Errorf("the lock ends in %v", left)
	}
}
