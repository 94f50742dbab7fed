package queues

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/naming"
	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

const (
	// rejoinInterval is how long a coordinator waits after a failure before a member makes it create the state again.
	rejoinInterval = time.Second
	// leaveTimeout bounds the leaving of the group, which goes on after the caller has given up.
	leaveTimeout = 5 * time.Second
)

// errNoShareState is temporary, because a coordinator creates the state in the background.
var errNoShareState = admin.WithMessage(kerr.CoordinatorLoadInProgress, "the coordinator has not created the group's state yet")

// EnsureGroup returns when a share group exists and has state for every partition of a topic, so that workers who are not
// members can receive. It never moves the group's offsets, and is needed again after partitions are added. It needs Read on the group.
//
// It joins the group and leaves it at once. Setting the group's offsets would create the state too, but would undo the work of
// any worker that had begun meanwhile.
func EnsureGroup(ctx context.Context, client *kgo.Client, topic, group string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*retryFor) // a new cluster first creates two internal topics
	defer cancel()
	t, err := records.LookUp(ctx, client, topic, 0)
	if err != nil {
		return err
	}
	var joined time.Time
	err = records.Retry(ctx, func() error {
		n, err := partitionsWithState(ctx, client, topic, group)
		if err != nil || n >= len(t.Leaders) {
			return err
		}
		if time.Since(joined) >= rejoinInterval {
			if err := joinAndLeave(ctx, client, topic, group); err != nil {
				return err
			}
			joined = time.Now()
		}
		return errNoShareState
	})
	if err != nil {
		return asDenial(fmt.Errorf("prepare share group %s: %w", group, err), "read", "group", group)
	}
	return nil
}

// partitionsWithState returns the number of a topic's partitions for which a share group has state.
func partitionsWithState(ctx context.Context, client *kgo.Client, topic, group string) (n int, err error) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	for _, g := range resp.Groups {
		if err := admin.ResponseError(g.ErrorCode, g.ErrorMessage); err != nil {
			return 0, err
		}
		for _, t := range g.Topics {
			if t.Topic == topic {
				n += len(t.Partitions)
			}
		}
	}
	return n, nil
}

func joinAndLeave(ctx context.Context, client *kgo.Client, topic, group string) error {
	member := naming.NewID().String()
	heartbeat := func(ctx context.Context, epoch int32, topics ...string) error {
		req := &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}
		_, err := admin.Checked(req.RequestWith(ctx, client))
		return err
	}
	err := heartbeat(ctx, 0, topic)
	// The member may have joined despite an error. Partitions that are assigned to it would wait for its session timeout.
	leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	_ = records.Retry(leaving, func() error { return heartbeat(leaving, -1) })
	if errors.Is(err, kerr.GroupIDNotFound) {
		return refuse(QueueConflict, "group %s is not a share group", group).advise("stop its members, and delete it with", "group delete "+group)
	}
	return err
}
