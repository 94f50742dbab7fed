// Package offsets copies the positions of the source's groups in a mirror's topics.
package offsets

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/data"
	"millrace/broker/extension/mirrors"
	"millrace/broker/meta"
	"millrace/broker/mirror/link"
	"millrace/broker/mirror/source"
	"millrace/net/wait"
)

// Options configures a Copier. All fields are required.
type Options struct {
	Image func() *meta.Image
	Call  data.Caller
	// Forward sends a request to the controller, and returns when Image shows its effect.
	Forward func(kmsg.Request) kmsg.Response
	// Coordinator returns the broker that coordinates a group here. If there is none, it starts to create the offsets topic.
	Coordinator func(group string) (broker int32, found bool)
	NowMs       func() int64 // the cluster's time
}

// Copier copies offsets for one mirror. It belongs to one goroutine.
type Copier struct{ opts Options }

// New returns a Copier.
func New(o Options) *Copier { return &Copier{o} }

// Mode says what Copy does.
type Mode int

// The modes.
const (
	Inspect  Mode = iota // it changes nothing, and the topics need not exist here
	Periodic             // it may leave out what it has copied before
	Final                // it copies everything before a promotion, and fails while a transaction has offsets pending
)

// Round is the input of Copy.
type Round struct {
	Link   link.Link
	Source *source.Cluster
	Mode   Mode
	// Brokers are those of the source.
	Brokers []int32
	// Limits has the topics to consider, with the local high watermarks. A partition at -1 is left out. Inspect ignores the values.
	Limits source.Offsets
}

// Report is the result of Copy.
type Report struct {
	Groups int      // that have a position in the topics
	Active []string // those of them that have members on the source
	// Problems keep a promotion from being complete, and Warnings do not.
	Problems, Warnings []mirrors.Note
}

// Copy copies the positions once.
func (c *Copier) Copy(ctx context.Context, round Round) (r Report) {
	for _, broker := range round.Brokers {
		if err := c.copyFrom(ctx, round, broker, &r); err != nil {
			r.Problems = append(r.Problems, mirrors.Note{Message: fmt.Sprintf("failed to copy the offsets of groups: %v", err)})
		}
	}
	return r
}

func (c *Copier) copyFrom(ctx context.Context, round Round, broker int32, r *Report) error {
	listed, err := source.Do[*kmsg.ListGroupsResponse](ctx, round.Source, broker, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return err
	}
	for _, g := range listed.Groups {
		if !round.Link.Settings.Groups.Matches(g.Group) || g.GroupType == "share" {
			continue
		}
		req := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: g.Group}}, RequireStable: round.Mode == Final}
		fetched, err := source.Do[*kmsg.OffsetFetchResponse](ctx, round.Source, broker, req)
		if err != nil {
			return err
		}
		commit := commitOf(g.Group, fetched, round)
		if len(commit.Topics) == 0 {
			continue
		}
		r.Groups++
		if !slices.Contains([]string{"Empty", "Dead"}, g.GroupState) {
			r.Active = append(r.Active, source.Quote(g.Group))
		}
		if round.Mode == Inspect {
			continue
		}
		coordinator, _ := c.opts.Coordinator(g.Group)
		if _, err := wait.Result(ctx, func(done func(kmsg.Response, error)) { c.opts.Call(coordinator, commit, done) }); err != nil {
			return err
		}
	}
	return source.CodeError(listed.ErrorCode)
}

// commitOf drops the leader epochs, which are the source's.
func commitOf(group string, fetched *kmsg.OffsetFetchResponse, round Round) *kmsg.OffsetCommitRequest {
	commit := &kmsg.OffsetCommitRequest{Version: 9, Group: group, Generation: -1}
	for _, g := range fetched.Groups {
		for _, t := range g.Topics {
			out := kmsg.OffsetCommitRequestTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				if limit := round.Limits.Of(t.Topic, max(p.Partition, 0)); limit >= 0 && p.Offset >= 0 {
					out.Partitions = append(out.Partitions,
						kmsg.OffsetCommitRequestTopicPartition{Partition: p.Partition, Offset: min(p.Offset, limit), LeaderEpoch: -1, Metadata: p.Metadata})
				}
			}
			if len(out.Partitions) > 0 {
				commit.Topics = append(commit.Topics, out)
			}
		}
	}
	return commit
}
