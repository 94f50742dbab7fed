package offsets

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
)

// sourceGroup is a group that the filter selects.
type sourceGroup struct {
	id            string
	share, active bool
}

// The most that a mirror takes from its source.
const (
	maxGroups    = 200_000
	maxNameBytes = 1024
)

const deniedGroups = "the source denies access to groups; allow the mirror's user Describe on them, or exclude them"

// listSource returns the groups by their coordinators. It includes the groups that the filter spells out or that have copied
// offsets here, because a list leaves out without an error what the user may not describe.
func (a *attempt) listSource() map[int32][]sourceGroup {
	var mu sync.Mutex
	groups, listed := map[int32][]sourceGroup{}, map[string]bool{}
	err := source.EachOf(a.Brokers, func(broker int32) error {
		resp, err := source.Do[*kmsg.ListGroupsResponse](a.ctx, a.Source, broker, kmsg.NewPtrListGroupsRequest())
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, g := range resp.Groups {
			switch {
			case listed[g.Group] || !a.Link.Settings.Groups.Matches(g.Group):
			case len(g.Group) > maxNameBytes:
				a.problem(fmt.Sprintf("the IDs of groups have more than %d bytes; exclude them", maxNameBytes), source.Quote(g.Group))
			case len(listed) == maxGroups:
				a.problem(fmt.Sprintf("the source has more than %d groups; select fewer", maxGroups))
			default:
				listed[g.Group] = true
				active := !strings.EqualFold(g.GroupState, "Empty") && !strings.EqualFold(g.GroupState, "Dead")
				groups[broker] = append(groups[broker], sourceGroup{g.Group, strings.EqualFold(g.GroupType, "share"), active})
			}
		}
		return source.CodeError(resp.ErrorCode)
	})
	if err != nil {
		a.failed("list the source's groups", err)
		return groups
	}
	others := a.Link.Settings.Groups.Literals()
	for id, g := range a.local {
		if hasCopies(g) && a.Link.Settings.Groups.Matches(id) {
			others = append(others, id)
		}
	}
	slices.Sort(others)
	for chunk := range slices.Chunk(slices.DeleteFunc(slices.Compact(others), func(id string) bool { return listed[id] }), groupsPerRequest) {
		a.findCoordinators(chunk, groups)
	}
	return groups
}

// findCoordinators adds groups that were not listed.
func (a *attempt) findCoordinators(ids []string, groups map[int32][]sourceGroup) {
	answers := map[string]kmsg.FindCoordinatorResponseCoordinator{}
	err := a.Source.With(a.ctx, source.AnyBroker, func(conn *source.Conn) error {
		for _, id := range ids {
			resp, err := conn.Do(a.ctx, &kmsg.FindCoordinatorRequest{CoordinatorKey: id, CoordinatorKeys: ids})
			if err != nil {
				return err
			}
			r := resp.(*kmsg.FindCoordinatorResponse)
			if r.Version < 4 {
				answers[id] = kmsg.FindCoordinatorResponseCoordinator{NodeID: r.NodeID, ErrorCode: r.ErrorCode}
				continue
			}
			for _, c := range r.Coordinators {
				answers[c.Key] = c
			}
			break
		}
		return nil
	})
	if err != nil {
		a.failed("find the coordinators on the source", err, ids...)
		return
	}
	for _, id := range ids {
		switch c, answered := answers[id]; {
		case c.ErrorCode != 0:
			a.failedToRead(source.CodeError(c.ErrorCode), id)
		case !answered || c.NodeID < 0:
			a.failedToRead(source.ErrMalformed, id)
		default:
			groups[c.NodeID] = append(groups[c.NodeID], sourceGroup{id: id, share: a.local[id].Share})
		}
	}
}

func (a *attempt) failedToRead(err error, groups ...string) {
	switch {
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		a.problem(deniedGroups, groups...)
	case errors.Is(err, kerr.UnstableOffsetCommit):
		a.failed("read offsets that an open transaction is changing on the source", err, groups...)
	default:
		a.failed("read offsets on the source", err, groups...)
	}
}

// probeText stands for the * of a pattern, in the ID of a group that is not expected to exist.
const probeText = "millrace-mirror-probe"

// checkHidden notes if the source's lists may lack groups that the filter selects. They are complete for a user who may describe
// the cluster. Any other user must at least be allowed to describe an arbitrary group for each pattern.
func (a *attempt) checkHidden() {
	patterns := a.Link.Settings.Groups.Include
	if len(patterns) == 0 {
		patterns = []string{"*"}
	}
	patterns = slices.DeleteFunc(slices.Clone(patterns), func(p string) bool { return !strings.Contains(p, "*") })
	if len(patterns) == 0 {
		return
	}
	req := &kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true}
	resp, err := source.Do[*kmsg.DescribeClusterResponse](a.ctx, a.Source, source.AnyBroker, req)
	if err != nil && !errors.Is(err, source.ErrUnsupported) {
		a.failed("list the source's groups", err)
		return
	}
	if err == nil && resp.ErrorCode == 0 && resp.ClusterAuthorizedOperations >= 0 {
		if resp.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribe) != 0 {
			return
		}
		a.warn("a group that the mirror's user may not describe would be left out unnoticed; allow that user Describe on the cluster")
	}
	for _, pattern := range patterns {
		id := strings.ReplaceAll(pattern, "*", probeText)
		answers, err := a.fetchOffsets(source.AnyBroker, []kmsg.OffsetFetchRequestGroup{{Group: id}}) // any broker checks the right
		switch {
		case err != nil:
			a.failed("list the source's groups", err)
			return
		case errors.Is(answers[id].err, kerr.GroupAuthorizationFailed):
			a.problem(fmt.Sprintf("the source may hide groups that match %s; allow the mirror's user Describe on them or on the cluster, "+
				"or name the groups with --groups", source.Quote(pattern)))
		}
	}
}

// watchCoordinators returns a function that notes if a partition of the source's offsets topic has had no leader, or has moved
// since the call. Its groups may then be in no broker's list. A user who may not describe that topic cannot tell.
func (a *attempt) watchCoordinators() (check func()) {
	ask := func() (leaders []source.Leader) {
		m, err := a.Source.Metadata(a.ctx, []string{meta.ConsumerOffsets})
		if err != nil {
			a.failed("list the source's groups", err)
			return nil
		}
		a.Brokers = m.Brokers
		if t := m.Topics[meta.ConsumerOffsets]; t != nil {
			return t.Leaders
		}
		return nil
	}
	before := ask()
	return func() {
		if !slices.Equal(before, ask()) || slices.ContainsFunc(before, func(l source.Leader) bool { return l.Broker < 0 }) {
			a.failed("list the source's groups", source.CodeError(kerr.CoordinatorNotAvailable.Code))
		}
	}
}
