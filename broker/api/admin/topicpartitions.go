package admin

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// DescribeTopicPartitions handles the DescribeTopicPartitions request (key 75, version 0). It pages through all topics,
// or the requested ones, in name order, with a limit on the partitions per page. The response's cursor marks the start
// of the next page.
func (a *Admin) DescribeTopicPartitions(c server.Client, req *kmsg.DescribeTopicPartitionsRequest) *kmsg.DescribeTopicPartitionsResponse {
	im := a.state()
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	if invalidCursor(req) {
		for _, t := range req.Topics {
			out := kmsg.NewDescribeTopicPartitionsResponseTopic()
			out.ErrorCode, out.Topic = kerr.InvalidRequest.Code, new(t.Topic)
			out.AuthorizedOperations = operationsNotAsked
			resp.Topics = append(resp.Topics, out)
		}
		return resp
	}
	p := page{im: im, resp: resp, unlisted: withoutListener(im.Image, c.Listener), left: int(max(min(im.Config.MaxRequestPartitionSize, req.ResponsePartitionLimit), 1))}
	p.cursor = cmp.Or(req.Cursor, new(kmsg.DescribeTopicPartitionsRequestCursor))
	if len(req.Topics) == 0 {
		for _, t := range im.TopicsFrom(p.cursor.Topic) {
			if !p.add(t.Name) {
				break
			}
		}
		return resp
	}
	for _, name := range namesFrom(req, p.cursor.Topic) {
		if !p.add(name) {
			break
		}
	}
	return resp
}

// invalidCursor reports whether the cursor names a topic that was not requested, or a negative partition.
func invalidCursor(req *kmsg.DescribeTopicPartitionsRequest) bool {
	if req.Cursor == nil {
		return false
	}
	listed := len(req.Topics) == 0 || slices.ContainsFunc(req.Topics, func(t kmsg.DescribeTopicPartitionsRequestTopic) bool {
		return t.Topic == req.Cursor.Topic
	})
	return !listed || req.Cursor.Partition < 0
}

// namesFrom returns the requested topic names that do not sort before from, sorted and without duplicates.
func namesFrom(req *kmsg.DescribeTopicPartitionsRequest, from string) []string {
	var names []string
	for _, t := range req.Topics {
		if t.Topic >= from {
			names = append(names, t.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// page is a response that is being filled.
type page struct {
	im       state
	cursor   *kmsg.DescribeTopicPartitionsRequestCursor // where the page begins
	resp     *kmsg.DescribeTopicPartitionsResponse
	unlisted []int32 // the brokers that lack the client's listener
	left     int     // partitions that still fit
}

// add adds a topic's partitions. If the page is full, it sets the next cursor and returns false.
func (p *page) add(name string) bool {
	if p.left <= 0 {
		p.next(name, 0)
		return false
	}
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic, out.IsInternal, out.AuthorizedOperations = new(name), meta.IsInternal(name), topicOperations
	t := p.im.Topic(name)
	if t == nil {
		out.ErrorCode = kerr.UnknownTopicOrPartition.Code
		if meta.ValidateTopicName(name) != nil {
			out.ErrorCode = kerr.InvalidTopicException.Code
		}
		p.resp.Topics = append(p.resp.Topics, out)
		return true
	}
	out.TopicID = t.ID
	t = p.im.Source(t)
	first := 0
	if name == p.cursor.Topic {
		first = min(int(p.cursor.Partition), len(t.Partitions))
	}
	end := min(first+p.left, len(t.Partitions))
	for i := first; i < end; i++ {
		out.Partitions = append(out.Partitions, p.partition(int32(i), &t.Partitions[i]))
	}
	p.left -= end - first
	p.resp.Topics = append(p.resp.Topics, out)
	if end < len(t.Partitions) {
		p.next(name, int32(end))
		return false
	}
	return true
}

func (p *page) next(topic string, partition int32) {
	p.resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: topic, Partition: partition}
}

func (p *page) partition(i int32, part *meta.Partition) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	out := kmsg.DescribeTopicPartitionsResponseTopicPartition{Partition: i, LeaderEpoch: part.LeaderEpoch}
	out.LeaderID, out.ErrorCode = p.im.leader(part)
	out.Replicas, out.ISR = part.Replicas, part.ISR
	out.EligibleLeaderReplicas, out.LastKnownELR = append([]int32{}, part.ELR...), append([]int32{}, part.Unverified...) // not null
	out.OfflineReplicas = withUnlisted(part.Replicas, p.im.offline(part), p.unlisted)
	if slices.Contains(p.unlisted, out.LeaderID) {
		out.LeaderID = -1
	}
	return out
}
