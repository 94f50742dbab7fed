package state

import (
	"maps"
	"slices"
	"strconv"

	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/meta"
)

// Change is a request to the controller. It sets one of its fields.
type Change struct {
	Updates []Update `json:"updates,omitempty"`
	// Suspect adds to the suspect offsets of pointers, whoever leads.
	Suspect []Suspicion `json:"suspect,omitempty"`
	// Owner replaces the one whose token is its previous one.
	Owner *Owner `json:"owner,omitempty"`

	// Begin makes a backup pending, if the number follows the last one. Finish and Cancel end it.
	Begin  int64   `json:"begin,omitempty"`
	Full   bool    `json:"full,omitempty"` // with Begin
	Hold   *Hold   `json:"hold,omitempty"`
	Finish *Backup `json:"finish,omitempty"`
	Cancel int64   `json:"cancel,omitempty"`
	Drop   []int64 `json:"drop,omitempty"`  // backups
	Sweep  bool    `json:"sweep,omitempty"` // see SweepRequest

	// These end the spans of deleted topics and of pins, and remove those that are no longer needed.
	EndTopics    []string `json:"end_topics,omitempty"`
	ForgetTopics []string `json:"forget_topics,omitempty"`
	EndPins      []string `json:"end_pins,omitempty"`
	ForgetPins   []string `json:"forget_pins,omitempty"`

	Restore []byte `json:"restore,omitempty"` // see Restoration.Encode
	// SkipLost sets SkipsLost in the pointers that are being restored.
	SkipLost bool `json:"skip_lost,omitempty"`
}

// Hold sets Rounds.HoldUntilMs, if the backup is still pending.
type Hold struct {
	Number  int64 `json:"number"`
	UntilMs int64 `json:"until_ms"`
}

// Suspicion names offsets of a partition whose objects may be missing or corrupt.
type Suspicion struct {
	TopicID string `json:"topic_id"`
	Index   int32  `json:"index"`
	Offsets
}

// Update changes a pointer. It is ignored unless the leader epoch is current.
type Update struct {
	TopicID     string `json:"topic_id"`
	Index       int32  `json:"index"`
	LeaderEpoch int32  `json:"leader_epoch"`
	// Next, if set, replaces the pointer whose sequence number is lower by 1. Start raises the log start offset.
	Next  *Pointer `json:"next,omitempty"`
	Start int64    `json:"start,omitempty"`
}

// Apply returns the records of a change. An error is a *wire.Error, and means that nothing may be committed.
func Apply(im *meta.Image, c Change, planner Planner, nowMs int64) ([]meta.Change, error) {
	r := RoundsOf(im)
	ended := put(cluster, "rounds", Rounds{Last: r.Last, BeganMs: r.BeganMs, Full: r.Full})
	switch {
	case c.Restore != nil:
		return restore(im, c.Restore, planner)
	case c.Owner != nil && c.Owner.PreviousToken == OwnerOf(im).Token:
		return []meta.Change{put(cluster, "owner", c.Owner)}, nil
	case c.Begin == r.Last+1 && !r.Pending:
		return []meta.Change{put(cluster, "rounds", Rounds{Last: c.Begin, BeganMs: nowMs, Pending: true, Full: c.Full})}, nil
	case c.Hold != nil && c.Hold.Number == r.Last && r.Pending:
		r.HoldUntilMs = c.Hold.UntilMs
		return []meta.Change{put(cluster, "rounds", r)}, nil
	case c.Sweep:
		return []meta.Change{put(cluster, "sweep", SweepRequest(im)+1)}, nil
	case c.SkipLost:
		return skipLost(im), nil
	case c.Suspect != nil:
		return suspect(im, c.Suspect), nil
	case c.Finish != nil && c.Finish.Number == r.Last && r.Pending:
		return []meta.Change{ended, put(backups, strconv.FormatInt(r.Last, 10), c.Finish)}, nil
	case c.Cancel == r.Last && r.Pending:
		return []meta.Change{ended}, nil
	}
	return append(update(im, c.Updates), forget(im, c)...), nil
}

func skipLost(im *meta.Image) (changes []meta.Change) {
	for _, t := range im.Topics() {
		for i := int32(0); int(i) < len(t.Partitions) && HasObjects(im, t.ID); i++ {
			if p := PointerOf(im, t.ID, i); p.Restoring {
				p.SkipsLost = true
				changes = append(changes, put(pointerResource(t.ID.String(), i), pointerKey, p))
			}
		}
	}
	return changes
}

// suspect raises the sequence numbers, so that an update which is under way does not undo it.
func suspect(im *meta.Image, all []Suspicion) (changes []meta.Change) {
	for _, s := range all {
		id, _ := meta.ParseID(s.TopicID)
		if p := PointerOf(im, id, s.Index); im.TopicByID(id) != nil && p.Manifest != "" && !p.Restoring {
			p.Sequence, p.Suspect = p.Sequence+1, p.Suspect.Including(s.Offsets)
			changes = append(changes, put(pointerResource(s.TopicID, s.Index), pointerKey, p))
		}
	}
	return changes
}

func update(im *meta.Image, updates []Update) (changes []meta.Change) {
	pointers, registered := map[meta.Resource]Pointer{}, map[meta.ID]bool{}
	for _, u := range updates {
		id, _ := meta.ParseID(u.TopicID)
		t := im.TopicByID(id)
		if t == nil || u.Index < 0 || int(u.Index) >= len(t.Partitions) || t.Partitions[u.Index].LeaderEpoch != u.LeaderEpoch || t.Partitions[u.Index].CutTo != nil {
			continue
		}
		resource := pointerResource(u.TopicID, u.Index)
		old, again := pointers[resource]
		if !again {
			old = PointerOf(im, id, u.Index)
		}
		if pointers[resource] = old.after(u, t); pointers[resource] == old {
			continue
		}
		changes = append(changes, put(resource, pointerKey, pointers[resource]))
		if known := decode[Topic](im.Overrides(topics)[u.TopicID]); known.Partitions <= u.Index && !registered[id] {
			registered[id] = true
			if known.Partitions == 0 {
				known.Span = newSpan(im)
			}
			changes = append(changes, put(topics, u.TopicID, Topic{known.Span, int32(len(t.Partitions))}))
		}
	}
	return changes
}

// after returns the pointer that follows an update by the leader.
func (p Pointer) after(u Update, t *meta.Topic) Pointer {
	switch next := u.Next; {
	case next == nil:
		p.raiseStart(u.Start)
	case next.Sequence != p.Sequence+1 || next.Start > next.End:
	case next.Serves && !p.Serves && !IsTiered(t): // the config has changed since the leader looked
	case p.Serves && !next.Serves && p.HasRecords() && (IsTiered(t) || !tierconfig.Of(t.Config).DeleteOnDisable):
	case next.Serves:
		start := p.Start
		p = *next
		p.raiseStart(start) // DeleteRecords does not wait for an upload
	default:
		p = *next
	}
	return p
}

func forget(im *meta.Image, c Change) (changes []meta.Change) {
	remove := func(r meta.Resource, key string) {
		changes = append(changes, &meta.ConfigRecord{Resource: r, Key: key})
	}
	for _, number := range c.Drop {
		remove(backups, strconv.FormatInt(number, 10))
	}
	if len(c.EndTopics)+len(c.ForgetTopics)+len(c.EndPins)+len(c.ForgetPins) == 0 {
		return changes
	}
	until, deleted, pinned := RoundsOf(im).Last+1, DeletedTopics(im), Pins(im)
	for _, id := range slices.Sorted(maps.Keys(deleted)) {
		switch t := deleted[id]; {
		case t.Until == 0 && slices.Contains(c.EndTopics, id):
			for index := range t.Partitions {
				remove(pointerResource(id, index), pointerKey)
			}
			t.Until = until
			changes = append(changes, put(topics, id, t))
		case slices.Contains(c.ForgetTopics, id) && !t.Needed(im):
			remove(topics, id)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(pinned)) {
		switch p := pinned[name]; {
		case p.Until == 0 && slices.Contains(c.EndPins, name):
			p.Until = until
			changes = append(changes, put(pins, name, p))
		case slices.Contains(c.ForgetPins, name) && !p.Needed(im):
			remove(pins, name)
		}
	}
	return changes
}
