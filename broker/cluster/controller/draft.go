package controller

import (
	"time"

	"millrace/broker/meta"
	"millrace/replication/election"
)

// draft is the content of one commit while it is being decided.
type draft struct {
	*term
	now  time.Duration
	base *meta.Image // the committed image

	// im and state include changes[:included]. Decisions about different partitions are independent, so a batch of them
	// is made on one image, in linear time. Any other decision must call advance first.
	im       *meta.Image
	state    election.State
	included int

	changes  []meta.Change
	decision election.Decision // the sum of the decisions among the changes
	// alreadyAssigned lists the partitions that were reassigned to the replicas that they have, which takes no record.
	alreadyAssigned []election.PartitionID
}

func newDraft(t *term, im *meta.Image, now time.Duration) *draft {
	return &draft{term: t, now: now, base: im, im: im, state: im.ElectionState()}
}

func (d *draft) add(changes ...meta.Change) { d.changes = append(d.changes, changes...) }

// apply adds a decision that registers no broker, and reports whether it has records.
func (d *draft) apply(decision election.Decision) bool { return d.applyWith(decision, nil) }

func (d *draft) applyWith(decision election.Decision, registered *meta.BrokerInfo) bool {
	d.decision.Queries = append(d.decision.Queries, decision.Queries...)
	d.decision.Blocked = append(d.decision.Blocked, decision.Blocked...)
	if len(decision.Records) == 0 {
		return false
	}
	d.decision.Records = append(d.decision.Records, decision.Records...)
	d.add(meta.DecisionChanges(decision, registered)...)
	return true
}

// advance makes im and state include all changes so far.
func (d *draft) advance() error {
	im, err := d.im.With(d.changes[d.included:])
	if err != nil {
		return err
	}
	d.im, d.state, d.included = im, im.ElectionState(), len(d.changes)
	return nil
}

// completeDefaults is completeConfigs for a draft that changes no configs itself. It saves a single node the cost of
// applying the draft twice.
func (d *draft) completeDefaults() error {
	if len(sharedDefaultChanges(d.im)) == 0 {
		return nil
	}
	return d.completeConfigs()
}

// completeConfigs completes a draft that may change configs. It restores the cluster-wide defaults, and reviews the
// partitions whose election settings differ from those in the committed image.
func (d *draft) completeConfigs() error {
	if err := d.advance(); err != nil {
		return err
	}
	d.add(sharedDefaultChanges(d.im)...)
	if err := d.advance(); err != nil {
		return err
	}
	d.im.EachChanged(d.base, func(old, now *meta.Topic) {
		if old == nil || now == nil || old.Config.MinISRIsDefault == now.Config.MinISRIsDefault &&
			old.Config.MinInSyncReplicas == now.Config.MinInSyncReplicas && old.Config.UncleanLeaderElection == now.Config.UncleanLeaderElection {
			return
		}
		for i := range now.Partitions {
			d.apply(d.election.ConfigChanged(d.state, d.now, election.PartitionID{Topic: now.ID, Index: int32(i)}))
		}
	})
	return nil
}
