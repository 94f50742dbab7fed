package groups

import (
	"cmp"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

// delivery has the queue features that a group uses. The field of an unused one is empty.
type delivery struct {
	Filter                          string
	Backoff, Multiplier, MaxBackoff string
	DeadLetterTopic                 string
	WaitingLetters                  []queues.WaitingDeadLetters
	Exclusive                       bool
	Active                          admin.GroupMember // of an exclusive group
}

// readDelivery returns nil if the group uses no queue feature, or the caller may not read its configs.
func readDelivery(r *ui.Request, g *admin.Group) *delivery {
	ctx := r.Briefly()
	configs, _ := r.Manage().Configs(ctx, admin.Scope{Group: g.Group})
	set := map[string]string{}
	for _, c := range configs {
		if c.Value != nil && *c.Value != "0" {
			set[c.Name] = c.Text
		}
	}
	d := delivery{Exclusive: set["exclusive"] == "true"}
	if g.Type == admin.ShareGroup {
		d.Filter, d.Backoff, d.DeadLetterTopic = set["share.filter"], set["share.retry.backoff.ms"], set["errors.deadletterqueue.topic.name"]
	}
	if !d.Exclusive && d.Filter == "" && d.Backoff == "" && d.DeadLetterTopic == "" {
		return nil
	}
	if d.DeadLetterTopic != "" {
		d.WaitingLetters = queues.FindWaitingDeadLetters(ctx, r.Client(), g)
	}
	valueOf := func(name string) string { // a broker lists these only once they are set
		scope := admin.Scope{Group: g.Group}
		return cmp.Or(set[name], scope.WithUnit(name, scope.Option(name).Default))
	}
	d.Multiplier, d.MaxBackoff = valueOf("share.retry.backoff.multiplier"), valueOf("share.retry.backoff.max.ms")
	for _, m := range g.Members {
		if d.Exclusive && len(m.Assigned) > 0 {
			d.Active = m
		}
	}
	return &d
}
