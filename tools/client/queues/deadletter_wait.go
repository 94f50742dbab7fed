package queues

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
)

// WaitingDeadLetters says why a share group cannot write the dead letters of a topic.
type WaitingDeadLetters struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"`
	Reason  string `json:"reason"` // of one partition
}

// FindWaitingDeadLetters asks the leaders of a group's topics. It leaves out what they cannot tell.
func FindWaitingDeadLetters(ctx context.Context, client *kgo.Client, g *admin.Group) (waiting []WaitingDeadLetters) {
	if g.Type != admin.ShareGroup || g.Lag == 0 {
		return nil
	}
	var subscriptions []Subscription
	for _, topic := range g.Topics() {
		subscriptions = append(subscriptions, Subscription{topic, g.Group})
	}
	all, _ := CountAll(ctx, client, subscriptions)
	for i, jobs := range all {
		if jobs.DeadLetterObstacle != "" {
			waiting = append(waiting, WaitingDeadLetters{subscriptions[i].Topic, jobs.DeadLettering, jobs.DeadLetterObstacle})
		}
	}
	return waiting
}
