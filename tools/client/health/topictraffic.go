package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/admin"
)

// TopicTraffic is the traffic of a topic over all brokers.
type TopicTraffic struct {
	Points  []status.TopicPoint // one for each status.TopicInterval, the oldest first
	Missing []int32             // the brokers that have not answered, or that follow only busier topics
}

// FetchTopicTraffic asks the given brokers for their part of a topic's traffic. It fails only if all of them do.
func FetchTopicTraffic(ctx context.Context, client *kgo.Client, brokers []int32, topic string, q status.TopicQuery) (all TopicTraffic, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	histories, errs := admin.AskEach(brokers, func(id int32) (status.TopicHistory, error) {
		return status.TopicCall.Ask(ctx, client.Broker(int(id)), topic, q)
	})
	for i, id := range brokers {
		if errs[i] != nil || histories[i].Omitted {
			all.Missing = append(all.Missing, id)
		}
	}
	if err := cmp.Or(errs...); err != nil && !slices.Contains(errs, nil) {
		return all, fmt.Errorf("read the traffic of topic %s: %w", topic, err)
	}
	all.Points = sumHistories(histories)
	return all, nil
}

// sumHistories ends with the last point that all brokers have taken, because the sum over some of them would look like a drop.
func sumHistories(histories []status.TopicHistory) (points []status.TopicPoint) {
	var from, to int64
	for _, h := range histories {
		if h.To > 0 {
			from, to = min(cmp.Or(from, h.From), h.From), min(cmp.Or(to, h.To), h.To)
		}
	}
	step := int64(status.TopicInterval.Seconds())
	from = max(from, to-int64(status.Retention.Seconds()))
	for t := from; to > 0 && t <= to; t += step {
		points = append(points, status.TopicPoint{Time: t})
	}
	for _, h := range histories {
		for _, p := range h.Points {
			if i := (p.Time - from) / step; i >= 0 && i < int64(len(points)) {
				sum := &points[i]
				sum.BytesIn, sum.BytesOut = sum.BytesIn+p.BytesIn, sum.BytesOut+p.BytesOut
				sum.RecordsIn, sum.RecordsOut = sum.RecordsIn+p.RecordsIn, sum.RecordsOut+p.RecordsOut
			}
		}
	}
	return points
}
