package controller

import (
	"context"
	"math"
	"slices"

	"millrace/broker/meta"
	"millrace/net/fair"
)

// measure is something of which the metadata can hold only a limited amount.
type measure int

const (
	measurePartitions    measure = iota
	measureLocalReplicas         // on the controller's node, whose capacity stands for that of the others
	measureConfigBytes           // of topics and groups
	measures
)

type amounts [measures]int64

// usage counts how much of the metadata each user has created. The metadata log has no owners, so a resource belongs to
// the user who last made it grow through this controller, and otherwise to fair.Node. After a failover a user can
// therefore take a share of what is left.
type usage struct {
	rules  *Rules
	im     *meta.Image
	owners map[meta.Resource][measures]*fair.User
	limits [measures]fair.Limit
}

// update counts the changes up to im. What has grown now belongs to user, unless that is nil.
func (u *usage) update(im *meta.Image, user *fair.User) {
	im.EachChanged(u.im, func(old, now *meta.Topic) {
		if old != nil && (now == nil || now.ID != old.ID) {
			u.change(topicResource(old.Name), u.topicAmounts(im.NodeID, old, true), amounts{}, nil)
			delete(u.owners, topicResource(old.Name))
			old = nil
		}
		if now != nil {
			configs := old == nil || old.Config != now.Config
			u.change(topicResource(now.Name), u.topicAmounts(im.NodeID, old, configs), u.topicAmounts(im.NodeID, now, configs), user)
		}
	})
	im.EachChangedOverrides(u.im, func(r meta.Resource, old, now map[string]string) {
		if r.Type != meta.GroupResource {
			return
		}
		before, after := u.rules.configSize(r.Name, old), u.rules.configSize(r.Name, now)
		u.change(r, amounts{measureConfigBytes: int64(before)}, amounts{measureConfigBytes: int64(after)}, user)
		if now == nil {
			delete(u.owners, r)
		}
	})
	u.im = im
}

func (u *usage) topicAmounts(node int32, t *meta.Topic, withConfigs bool) (a amounts) {
	if t == nil {
		return a
	}
	a[measurePartitions] = int64(len(t.Partitions))
	for i := range t.Partitions {
		if slices.Contains(t.Partitions[i].Replicas, node) {
			a[measureLocalReplicas]++
		}
	}
	if withConfigs {
		a[measureConfigBytes] = int64(u.rules.configSize(t.Name, t.Overrides))
	}
	return a
}

func (u *usage) change(r meta.Resource, old, now amounts, user *fair.User) {
	for m := range measures {
		u.limits[m].Release(u.owner(r, m), old[m])
		if now[m] > old[m] && user != nil && *user != fair.Node {
			owners := u.owners[r]
			owners[m] = user
			u.owners[r] = owners
		}
		if now[m] > 0 {
			u.limits[m].Add(u.owner(r, m), now[m], math.MaxInt64)
		}
	}
}

func (u *usage) owner(r meta.Resource, m measure) fair.User {
	if user := u.owners[r][m]; user != nil {
		return *user
	}
	return fair.Node
}

// autoCreation owns the topics that brokers create for clients, such as dead letter topics, on a cluster with ACLs. The
// requests do not say for whom.
var autoCreation = fair.User{Name: "automatic topic creation", Authenticated: true}

// claim is what one request adds to the metadata.
type claim struct {
	c     *Controller
	user  fair.User // who sent the request
	owner fair.User // whose share counts
	taken amounts
}

// inTurnWithClaim is inTurn for a request that can make the metadata grow.
func (c *Controller) inTurnWithClaim(ctx context.Context, user fair.User, serve func(*claim) *apiError) *apiError {
	cl := &claim{c: c, user: user}
	switch {
	case user == fair.Node || user == autoCreation:
		if c.store.Image().ACLs().Len() > 0 {
			cl.owner = autoCreation
		}
	case user.Authenticated: // otherwise a lone client may use all, and these limits cannot be exceeded for the next one
		cl.owner = user
	}
	return c.inTurn(ctx, user, func() *apiError {
		c.usage.update(c.store.Image(), nil)
		err := serve(cl)
		for m, n := range cl.taken {
			c.usage.limits[m].Release(cl.owner, n)
		}
		c.usage.update(c.store.Image(), new(cl.owner))
		return err
	})
}

// take takes n of a limit of the given size until the request ends. what names the limit's unit.
func (cl *claim) take(m measure, n, size int, what string) *apiError {
	r := cl.takeOf(&cl.c.usage.limits[m], n, size, what)
	if r == nil && n > 0 {
		cl.taken[m] += int64(n)
	}
	return r
}

func (cl *claim) takeOf(l *fair.Limit, n, size int, what string) *apiError {
	if n <= 0 {
		return nil
	}
	switch l.Take(cl.owner, int64(n), int64(size)) {
	case fair.Exhausted:
		return cl.c.overLimit(cl.user, "The cluster can have at most %d %s.", size, what)
	case fair.OverShare:
		return cl.c.overLimit(cl.user, "%s has used up its share of the cluster's limit of %d %s.", cl.user, size, what)
	}
	return nil
}

// takeConfigs takes the growth of a resource's overrides. Other configs than those of topics and groups need a right on the
// cluster, and must work however full it is.
func (cl *claim) takeConfigs(r meta.Resource, growth int) *apiError {
	if r.Type != meta.GroupResource && (r.Type != meta.TopicResource || meta.IsInternal(r.Name)) {
		return nil
	}
	return cl.take(measureConfigBytes, growth, cl.c.opts.MaxConfigBytes, "bytes of parsed topic and group configs")
}
