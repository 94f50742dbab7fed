package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/broker/base/metrics/status"
	"millrace/tools/client/admin"
)

// History is the history of a topic or a queue over all brokers.
type History[P any] struct {
	Points  []P     // one for each status.TopicInterval, the oldest first
	Missing []int32 // the brokers that have not answered, or that follow only busier topics
}

// FetchHistory asks the given brokers for their part of the history of a topic or a queue. It fails only if all of them do.
func FetchHistory[P status.Point[P]](ctx context.Context, client *kgo.Client, brokers []int32,
	call extension.Call[status.TopicQuery, status.History[P]], topic string, q status.TopicQuery,
) (all History[P], err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	histories, errs := admin.AskEach(brokers, func(id int32) (status.History[P], error) {
		return call.Ask(ctx, client.Broker(int(id)), topic, q)
	})
	for i, id := range brokers {
		if errs[i] != nil || histories[i].Omitted {
			all.Missing = append(all.Missing, id)
		}
	}
	if err := cmp.Or(errs...); err != nil && !slices.Contains(errs, nil) {
		return all, fmt.Errorf("read the history of topic %s: %w", topic, err)
	}
	all.Points = sumHistories(histories)
	return all, nil
}

// sumHistories ends with the last point that all brokers have taken, because the sum over some of them would look like a drop.
func sumHistories[P status.Point[P]](histories []status.History[P]) (points []P) {
	var from, to int64
	for _, h := range histories {
		if h.To > 0 {
			from, to = min(cmp.Or(from, h.From), h.From), min(cmp.Or(to, h.To), h.To)
		}
	}
	step := int64(status.TopicInterval.Seconds())
	from = max(from, to-int64(status.Retention.Seconds()))
	var zero P
	for t := from; to > 0 && t <= to; t += step {
		points = append(points, zero.At(t))
	}
	for _, h := range histories {
		for _, p := range h.Points {
			if i := (p.Unix() - from) / step; i >= 0 && i < int64(len(points)) {
				points[i] = points[i].Plus(p)
			}
		}
	}
	return points
}
