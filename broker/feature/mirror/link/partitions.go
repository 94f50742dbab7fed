package link

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// Promotion begins to make topics writable.
type Promotion struct {
	Topics   []string `json:"topics"`
	Failover bool     `json:"failover,omitempty"`
	Close    bool     `json:"close,omitempty"` // the link ends with them, and the remaining topics are promoted too
	Lease    string   `json:"lease,omitempty"` // the token of the Lease that must still be the last one, if any
}

func (e *edit) promote(p *Promotion) error {
	if p.Lease != "" && p.Lease != e.currentLease().Token {
		return errLeaseLost
	}
	named := map[string]bool{}
	for _, name := range p.Topics {
		named[name] = true
	}
	for _, t := range e.link.TopicsIn(e.im, Copying) {
		switch {
		case !named[t.Name] && !p.Close:
			continue
		case !named[t.Name] && !p.Failover:
			return refuse(kerr.OperationNotAttempted, "the source has a new topic, %s; try again", t.Name)
		case e.link.IsCutting(e.im, t):
			return refuse(kerr.OperationNotAttempted, "the failback of %s is still saving and cutting records; wait until it has finished", t.Name)
		}
		t.Phase, t.Failover, t.PromotedMs = Promoting, p.Failover, e.nowMs
		e.putTopic(t)
		e.add(topicConfig(t.Name, config.CopyEndingConfig, new("true")))
	}
	if p.Close && e.link.Mode != Closed {
		return e.setMode(Closed)
	}
	return nil
}

// IsCutting reports whether a failback has not yet finished with the records of an existing topic.
func (l Link) IsCutting(im *meta.Image, t Topic) bool {
	for i := 0; t.Origin != "" && i < len(t.Local(im).Partitions); i++ {
		if step := l.Partition(im, t.Name, int32(i)).Step; step == Save || step == Cut {
			return true
		}
	}
	return false
}

func topicConfig(topic, key string, value *string) meta.Change {
	return &meta.ConfigRecord{Resource: meta.Resource{Type: meta.TopicResource, Name: topic}, Key: key, Value: value}
}

// PartitionUpdate replaces the state of a partition. It is ignored unless the leader epoch and State.Version are current, so the
// leader learns the result from the image.
type PartitionUpdate struct {
	Topic       string    `json:"topic"`
	TopicID     string    `json:"topic_id"`
	Index       int32     `json:"index"`
	LeaderEpoch int32     `json:"leader_epoch"`
	State       Partition `json:"state"`
}

func (e *edit) updatePartitions(updates []PartitionUpdate) {
	updated := map[string]map[int32]Step{}
	for _, u := range updates {
		t, _ := e.link.Topic(e.im, u.Topic)
		local, old := t.Local(e.im), e.link.Partition(e.im, u.Topic, u.Index)
		_, twice := updated[u.Topic][u.Index]
		if twice || local == nil || t.ID != u.TopicID || t.Phase == Promoted || u.Index < 0 || int(u.Index) >= len(local.Partitions) ||
			local.Partitions[u.Index].LeaderEpoch != u.LeaderEpoch || old.Version != u.State.Version {
			continue
		}
		if updated[u.Topic] == nil {
			updated[u.Topic] = map[int32]Step{}
		}
		updated[u.Topic][u.Index] = u.State.Step
		e.cutTier(local, old, &u)
		e.add(e.link.putPartition(u.Topic, u.Index, u.State))
		e.orderCut(local, old.Step, u)
	}
	for _, name := range slices.Sorted(maps.Keys(updated)) {
		e.finishPromotion(name, updated[name])
	}
}

// cutTier makes a failback copy a partition in full if the remote store has records that it removes, or whose transaction the source
// has aborted. The controller decides that, because an upload may end at any time. Objects cannot be cut.
func (e *edit) cutTier(t *meta.Topic, old Partition, u *PartitionUpdate) {
	if old.Step == Cut || u.State.Step != Cut || u.State.Cut == nil {
		return
	}
	from := u.State.Cut.Offset
	if old.Handover != nil && len(old.Handover.Aborted) > 0 {
		from = min(from, old.Handover.Aborted[0].FirstOffset)
	}
	changes, served := e.discard(e.im, t.ID, u.Index, from)
	e.add(changes...)
	if served {
		cut := *u.State.Cut
		cut.Offset = 0
		u.State.Cut = &cut
	}
}

// orderCut sets meta.Partition.CutTo for as long as the step is Cut. The leader obeys it at the start of a new epoch.
func (e *edit) orderCut(t *meta.Topic, before Step, u PartitionUpdate) {
	r := &meta.PartitionChangeRecord{TopicID: t.ID, Partition: u.Index, Leader: meta.LeaderUnchanged, LeaderRecoveryState: -1}
	switch {
	case before != Cut && u.State.Step == Cut && u.State.Cut != nil:
		r.Leader, r.Unclean, r.CutTo = t.Partitions[u.Index].Leader, true, new(u.State.Cut.Offset)
		e.add(r)
	case before == Cut && u.State.Step != Cut:
		r.CutTo = new(meta.NoCut)
		e.add(r)
	}
}

// finishPromotion makes a topic writable if all its partitions are sealed. updated has their steps in this commit.
func (e *edit) finishPromotion(name string, updated map[int32]Step) {
	t, _ := e.link.Topic(e.im, name)
	if t.Phase != Promoting {
		return
	}
	for i := range int32(len(t.Local(e.im).Partitions)) {
		step, ok := updated[i]
		if !ok {
			step = e.link.Partition(e.im, name, i).Step
		}
		if step != Sealed {
			return
		}
	}
	t.Phase = Promoted
	e.putTopic(t)
	e.add(topicConfig(name, config.CopiedByConfig, nil), topicConfig(name, config.CopyEndingConfig, nil))
}
