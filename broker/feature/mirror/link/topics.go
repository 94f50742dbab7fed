package link

import (
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/meta"
)

// SourceTopic is a topic of the source. A Change creates its copy, or adapts the partitions and configs of that.
type SourceTopic struct {
	Name       string            `json:"name"`
	ID         string            `json:"id,omitempty"`
	Partitions int32             `json:"partitions"`
	Configs    map[string]string `json:"configs,omitempty"` // the overrides for the copy, without those of IsLocalConfig
}

// IsLocalConfig reports whether a topic config describes how one cluster stores the topic, so that a mirror does not copy it.
func IsLocalConfig(key string) bool {
	switch key {
	case "min.insync.replicas", "durability", config.UncleanElection, config.LeaderThrottledReplicas, config.FollowerThrottledReplicas,
		config.CopiedByConfig, config.CopyEndingConfig, config.ReadOnlyTopic, config.ReadOnlyBy:
		return true
	}
	return strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.retention.")
}

// overrides returns those that the copy of s must have. local may be nil.
func (l Link) overrides(s SourceTopic, local *meta.Topic) map[string]string {
	next := map[string]string{}
	if local != nil {
		maps.Copy(next, local.Overrides)
		maps.DeleteFunc(next, func(key, _ string) bool { return !IsLocalConfig(key) })
	}
	for key, value := range s.Configs {
		if !IsLocalConfig(key) {
			next[key] = value
		}
	}
	if local != nil {
		local.Config.KeepOverrides(next)
	}
	next[config.CopiedByConfig] = l.Name
	return next
}

// Need is what a link has to do about a topic of the source.
type Need int

// The needs.
const (
	NeedsNothing Need = iota
	NeedsCreation
	NeedsUpdate
	Conflicts // a local topic that is not the link's has the name
)

// Needs compares a topic of the source with the image.
func (l Link) Needs(im *meta.Image, s SourceTopic) Need {
	t, known := l.Topic(im, s.Name)
	local := t.Local(im)
	switch {
	case known && t.Phase != Copying:
		return NeedsNothing
	case local == nil && im.Topic(s.Name) != nil:
		return Conflicts
	case local == nil:
		return NeedsCreation
	case t.SourceID != s.ID: // the leaders report that the topic was created again
		return NeedsNothing
	case int(s.Partitions) > len(local.Partitions) || !maps.Equal(local.Overrides, l.overrides(s, local)):
		return NeedsUpdate
	}
	return NeedsNothing
}

func (e *edit) followTopics(topics []SourceTopic) {
	seen := map[string]bool{}
	for _, s := range topics {
		var err error
		need := e.link.Needs(e.im, s)
		if need == NeedsUpdate && !seen[s.Name] {
			e.lowerDeleteRetention(s)
		}
		switch {
		case e.link.Mode != Running || seen[s.Name]:
		case need == NeedsCreation:
			err = e.createTopic(s)
		case need == NeedsUpdate:
			err = e.updateTopic(s, e.im.Topic(s.Name))
		}
		seen[s.Name] = true
		if err != nil {
			e.result.Refused = append(e.result.Refused, mirrors.Note{Topic: s.Name, Message: err.Error()})
		}
	}
}

// lowerDeleteRetention makes the partitions remember a low delete.retention.ms, also those that are not being copied at present.
func (e *edit) lowerDeleteRetention(s SourceTopic) {
	cfg, err := e.im.Config.ResolveTopic(s.Configs)
	if err != nil || !cfg.Compact {
		return
	}
	for i := range int32(len(e.im.Topic(s.Name).Partitions)) {
		if p, ms := e.link.Partition(e.im, s.Name, i), max(cfg.DeleteRetentionMs, 1); ms < p.DeleteRetentionMs {
			p.DeleteRetentionMs = ms
			e.add(e.link.putPartition(s.Name, i, p))
		}
	}
}

func (e *edit) createTopic(s SourceTopic) error {
	overrides := e.link.overrides(s, nil)
	isView := strings.TrimSpace(overrides[config.ViewSource]) != ""
	if meta.IsInternal(s.Name) || s.Name == meta.ClusterMetadata || s.Partitions <= 0 || isView {
		return refuse(kerr.InvalidTopicException, "The topic cannot be mirrored.")
	}
	id, changes, err := e.planner.Create(s.Name, s.Partitions, overrides)
	if err != nil {
		return err
	}
	e.add(changes...)
	e.add(removeAll(e.im, partitionsOf(e.link.Name, s.Name))...) // of a copy that was deleted
	old, _ := e.link.Topic(e.im, s.Name)
	e.putTopic(Topic{
		Name: s.Name, ID: id.String(), SourceID: s.ID, Phase: Copying, SinceMs: e.nowMs, Partitions: s.Partitions,
		Frozen: old.Frozen, FrozenBy: old.FrozenBy,
	})
	return nil
}

func (e *edit) updateTopic(s SourceTopic, local *meta.Topic) error {
	if int(s.Partitions) > len(local.Partitions) {
		changes, err := e.planner.Grow(s.Name, s.Partitions)
		if err != nil {
			return err
		}
		e.add(changes...)
	}
	changes, err := e.planner.Configure(s.Name, e.link.overrides(s, local))
	e.add(changes...)
	return err
}

// Handover is a local topic whose copy the source has promoted.
type Handover struct {
	Topic      SourceTopic         `json:"topic"`
	LocalID    string              `json:"local_id"`
	Origin     string              `json:"origin"` // see Topic
	PromotedMs int64               `json:"promoted_ms"`
	Partitions []mirrors.Promotion `json:"partitions"`
	// Retained has, for each partition, the source's first offset that its retention time does not let it delete.
	Retained []int64 `json:"retained"`
}

// CheckHandover returns why a failback cannot take over a topic, or nil.
func (l Link) CheckHandover(im *meta.Image, h Handover) error {
	local := im.Topic(h.Topic.Name)
	old, _ := l.Topic(im, h.Topic.Name)
	switch {
	case local == nil || local.ID.String() != h.LocalID:
		return refuse(kerr.InvalidRequest, "%s is not the topic that the other cluster has copied; delete it, or leave it out", h.Topic.Name)
	case local.Config.CopiedBy != "":
		return refuse(kerr.InvalidRequest, "%s is already a copy in the mirror %s", local.Name, local.Config.CopiedBy)
	case local.Internal || local.IsView():
		return refuse(kerr.InvalidRequest, "%s cannot be mirrored", local.Name)
	case old.Origin == h.Origin:
		return refuse(kerr.InvalidRequest, "%s has been failed back and promoted since the other cluster wrote it, so this cluster has "+
			"the newer records; run the failback on the other cluster", local.Name)
	}
	return nil
}

func (e *edit) hasTakenOver(h Handover) bool {
	t, _ := e.link.Topic(e.im, h.Topic.Name)
	return t.Origin == h.Origin && t.Phase == Copying && t.Local(e.im) != nil
}

// takeOver turns a writable topic into a copy.
func (e *edit) takeOver(h Handover) error {
	if err := e.link.CheckHandover(e.im, h); err != nil {
		return err
	}
	local := e.im.Topic(h.Topic.Name)
	overrides := e.link.overrides(h.Topic, local)
	delete(overrides, config.ReadOnlyTopic)
	delete(overrides, config.ReadOnlyBy)
	changes, err := e.planner.Configure(local.Name, overrides)
	if err != nil {
		return err
	}
	e.add(changes...)
	e.add(removeAll(e.im, partitionsOf(e.link.Name, local.Name))...)
	for i := range local.Partitions {
		p := Partition{Step: Save, Handover: new(mirrors.Promotion), CompleteMs: h.PromotedMs, DeleteRetentionMs: local.Config.DeleteRetentionMs}
		if i < min(len(h.Partitions), len(h.Retained)) { // or else the source never had the partition
			p.Handover, p.Retained = &h.Partitions[i], h.Retained[i]
		}
		e.add(e.link.putPartition(local.Name, int32(i), p))
	}
	cutTopic, err := e.reserveCutTopic(local)
	e.putTopic(Topic{
		Name: local.Name, ID: h.LocalID, SourceID: h.Topic.ID, Phase: Copying, SinceMs: e.nowMs, Partitions: h.Topic.Partitions,
		Origin: h.Origin, CutTopic: cutTopic,
	})
	return err
}
