package consumed

import (
	"cmp"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group"
	"millrace/broker/base/extension"
	"millrace/broker/meta"
	"millrace/replication/election"
)

var errMalformed = errors.New("the response does not describe one group")

// positions has a group's position in each partition in which it has one.
type positions map[election.PartitionID]position

// coordinatorOf returns the broker that coordinates a group. It is negative if there is none.
func coordinatorOf(im *meta.Image, group string) int32 {
	offsets := im.Topic(meta.ConsumerOffsets)
	if offsets == nil {
		return -1
	}
	return offsets.Partitions[coordinator.PartitionFor(group, int32(len(offsets.Partitions)))].Leader
}

// query asks a coordinator for the positions of one group.
type query struct {
	call   extension.Sender
	image  *meta.Image
	group  string
	topics map[*meta.Topic][]int32
}

// send calls done once, on another goroutine. It asks for committed offsets first. The group may be a share group only
// if there are none.
func (q *query) send(done func(positions, error)) {
	if q.image.Topic(meta.ConsumerOffsets) == nil { // no group exists
		go done(nil, nil)
		return
	}
	node := coordinatorOf(q.image, q.group)
	if node < 0 {
		go done(nil, kerr.CoordinatorNotAvailable)
		return
	}
	q.call(node, q.offsetFetch(), func(resp kmsg.Response, err error) {
		var found positions
		if err == nil {
			found, err = committedOffsets(resp.(*kmsg.OffsetFetchResponse))
		}
		if err != nil || len(found) > 0 || q.image.ShareVersion() == 0 {
			done(found, err)
			return
		}
		q.call(node, q.describeShareOffsets(), func(resp kmsg.Response, err error) {
			if err == nil {
				found, err = shareStartOffsets(resp.(*kmsg.DescribeShareGroupOffsetsResponse))
			}
			done(found, err)
		})
	})
}

// offsetFetch names topics by ID. It does not require stable offsets, because the last committed offset is also correct
// while a transaction is about to replace it.
func (q *query) offsetFetch() kmsg.Request {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = q.group
	group.AskForLogEpochs(&g)
	for t, partitions := range q.topics {
		g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{TopicID: t.ID, Partitions: partitions})
	}
	return &kmsg.OffsetFetchRequest{Version: 10, Groups: []kmsg.OffsetFetchRequestGroup{g}}
}

// describeShareOffsets uses version 0, which has no lag.
func (q *query) describeShareOffsets() kmsg.Request {
	g := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: q.group}
	for t, partitions := range q.topics {
		g.Topics = append(g.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t.Name, Partitions: partitions})
	}
	return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{g}}
}

func committedOffsets(resp *kmsg.OffsetFetchResponse) (positions, error) {
	if len(resp.Groups) != 1 {
		return nil, errMalformed
	}
	found, err := positions{}, failure(resp.Groups[0].ErrorCode)
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, failure(p.ErrorCode))
			if p.ErrorCode == 0 && p.Offset >= 0 {
				found[election.PartitionID{Topic: t.TopicID, Index: p.Partition}] = position{
					offset: p.Offset, leaderEpoch: p.LeaderEpoch, logEpoch: group.LogEpoch(&p.UnknownTags),
				}
			}
		}
	}
	return found, err
}

// shareStartOffsets reads a response whose leader epochs are those of leaders and not of records.
func shareStartOffsets(resp *kmsg.DescribeShareGroupOffsetsResponse) (positions, error) {
	if len(resp.Groups) != 1 {
		return nil, errMalformed
	}
	found, err := positions{}, failure(resp.Groups[0].ErrorCode)
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, failure(p.ErrorCode))
			if p.ErrorCode == 0 && p.StartOffset >= 0 {
				found[election.PartitionID{Topic: t.TopicID, Index: p.Partition}] = position{offset: p.StartOffset, leaderEpoch: -1, share: true, logEpoch: p.LeaderEpoch}
			}
		}
	}
	return found, err
}

// failure returns the error of a code. A group that does not exist, or has another type, only has no positions.
func failure(code int16) error {
	if code == kerr.GroupIDNotFound.Code {
		return nil
	}
	return kerr.ErrorForCode(code)
}
