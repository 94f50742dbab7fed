package report

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/extension/counts"
	"millrace/broker/meta"
	"millrace/net/wait"
)

// lagTimeout is longer than the waits and the reads of a leader.
const lagTimeout = 5 * time.Second

// Client asks the leaders of partitions for the lag of groups, on behalf of this broker.
type Client struct {
	Image func() *meta.Image
	// Call sends a request to a broker, which may be this one. It does not block, and calls done once.
	Call func(node int32, req kmsg.Request, done func(kmsg.Response, error))
}

// Count returns the answer to each question, without the delayed messages. It has an error where no leader has counted in time.
func (c Client) Count(ctx context.Context, questions []counts.Question) []counts.Answer {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	im := c.Image()
	route := counts.Route{
		Leader: func(q counts.Question) (int32, *kerr.Error) { return leaderOf(im, q) },
		Send: func(node int32, req *kmsg.DescribeConfigsRequest) (kmsg.Response, error) {
			return wait.Result(ctx, func(done func(kmsg.Response, error)) { c.Call(node, req, done) })
		},
	}
	return route.Ask(counts.Query{Questions: questions, LagOnly: true})
}

// ShareLag returns the lag of each share partition, or -1.
func (c Client) ShareLag(keys []sharestate.Key) []int64 {
	im, questions := c.Image(), make([]counts.Question, len(keys))
	for i, k := range keys {
		if t := im.TopicByID(k.TopicID); t != nil {
			questions[i] = counts.Question{Topic: t.Name, Partition: k.Partition, ShareGroup: k.Group}
		}
	}
	lags := make([]int64, len(questions))
	for i, a := range c.Count(context.Background(), questions) {
		lags[i] = a.Lag()
		if a.Err != nil {
			lags[i] = -1
		}
	}
	return lags
}

func leaderOf(im *meta.Image, q counts.Question) (int32, *kerr.Error) {
	t := im.Topic(q.Topic)
	if t == nil {
		return 0, kerr.UnknownTopicOrPartition
	}
	partitions := im.Source(t).Partitions
	if q.Partition < 0 || int(q.Partition) >= len(partitions) || partitions[q.Partition].Leader < 0 {
		return 0, kerr.LeaderNotAvailable
	}
	return partitions[q.Partition].Leader, nil
}
