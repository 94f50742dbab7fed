package offsets

import (
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/group"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
	"millrace/net/wait"
)

const (
	// maxSending bounds the groups that are being stored.
	maxSending = 64
	// positionsPerRequest keeps a commit within the coordinator's limit even with the largest metadata of the default config.
	positionsPerRequest = 2000
)

const groupsWithMembers = "the source's positions are not copied to groups that have members here"

func (a *attempt) call(broker int32, req kmsg.Request) (kmsg.Response, error) {
	return wait.Result(a.ctx, func(done func(kmsg.Response, error)) { a.opts.Call(broker, req, done) })
}

// listLocal sets a.local. A periodic round goes on without the groups of a coordinator that does not answer, and sends all
// their positions.
func (a *attempt) listLocal() (goOn bool) {
	var err error
	if a.local, err = a.list(nil); err != nil {
		a.failed("list this cluster's groups", err)
	}
	return err == nil || a.Mode == Periodic
}

// list returns the answers to a group.Listing. After an error it returns those that it has.
func (a *attempt) list(only []string) (map[string]group.ListedGroup, error) {
	groups, led := map[string]group.ListedGroup{}, map[int32][]int32{}
	if t := a.opts.Image().Topic(meta.ConsumerOffsets); t != nil {
		for i, p := range t.Partitions {
			led[p.Leader] = append(led[p.Leader], int32(i))
		}
	}
	var mu sync.Mutex
	return groups, source.EachBroker(led, func(broker int32, partitions []int32) error {
		if broker < 0 {
			return kerr.CoordinatorNotAvailable
		}
		for l := (group.Listing{Copier: a.Link.Name, Partitions: partitions, Groups: only}); len(l.Partitions) > 0; {
			resp, err := a.call(broker, l.Request())
			if err != nil {
				return err
			}
			listed, err := l.Advance(resp)
			if err != nil {
				return err
			}
			mu.Lock()
			for _, g := range listed {
				groups[g.Group] = g
			}
			mu.Unlock()
		}
		return nil
	})
}

// send starts to send changes of one group, one after the other. a.sent waits for them.
func (a *attempt) send(changes ...group.Copy) {
	changes = slices.DeleteFunc(changes, func(c group.Copy) bool { return len(c.Positions) == 0 })
	if len(changes) == 0 {
		return
	}
	a.sending <- struct{}{}
	a.sent.Go(func() {
		defer func() { <-a.sending }()
		for _, c := range changes {
			c.Copier, c.ReadMs = a.Link.Name, a.readMs
			for chunk := range slices.Chunk(c.Positions, positionsPerRequest) {
				c.Positions = chunk
				a.sendOne(&c)
			}
		}
	})
}

func (a *attempt) sendOne(c *group.Copy) {
	broker, found := a.opts.Coordinator(c.Group)
	if !found {
		a.failedToStore(kerr.CoordinatorNotAvailable, c.Group)
		return
	}
	resp, err := a.call(broker, c.Request())
	if err != nil {
		a.failedToStore(err, c.Group)
		return
	}
	noted := map[int16]bool{0: true}
	for _, t := range resp.(*kmsg.OffsetCommitResponse).Topics {
		for _, p := range t.Partitions {
			if !noted[p.ErrorCode] {
				noted[p.ErrorCode] = true
				a.failedToStore(kerr.ErrorForCode(p.ErrorCode), c.Group)
			}
		}
	}
}

// failedToStore explains the errors of a group.Copy.
func (a *attempt) failedToStore(err error, id string) {
	switch {
	case errors.Is(err, kerr.NonEmptyGroup):
		a.warn(groupsWithMembers, id)
	case errors.Is(err, kerr.InconsistentGroupProtocol):
		a.problem("groups are share groups on only one of the two clusters; delete them here, or exclude them", id)
	case errors.Is(err, kerr.OffsetMetadataTooLarge):
		a.problem("offsets have more metadata than offset.metadata.max.bytes allows here; raise that, or exclude the groups", id)
	case errors.Is(err, kerr.GroupMaxSizeReached), errors.Is(err, kerr.InvalidCommitOffsetSize), errors.Is(err, kerr.PolicyViolation):
		a.problem("the mirror has used up its share of the coordinators' limits, such as group.coordinator.max.bytes; raise them, or exclude groups", id)
	case errors.Is(err, kerr.UnsupportedVersion):
		a.problem("share groups are not enabled here; raise the feature share.version, or exclude them", id)
	case a.Mode == Periodic && (errors.Is(err, kerr.InvalidTopicException) || errors.Is(err, kerr.UnstableOffsetCommit)):
	case errors.Is(err, kerr.InvalidTopicException): // another command has promoted the topic, or the coordinator's metadata is behind
		a.failed("store offsets", errors.New("the coordinator does not take the topic for a copy"), id)
	case errors.Is(err, kerr.FencedStateEpoch): // a deleted group has left state; each attempt raises the epoch
		a.failed("store offsets", errors.New(kerr.FencedStateEpoch.Message), id)
	default:
		a.failed("store offsets", err, id)
	}
}
