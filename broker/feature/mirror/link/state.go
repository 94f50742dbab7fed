package link

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/meta"
)

// Link is one mirror.
type Link struct {
	Name             string           `json:"name"`
	ID               string           `json:"id"` // tells it from an earlier link with its name
	Settings         mirrors.Settings `json:"settings"`
	CreatedMs        int64            `json:"created_ms"`
	SourceClusterID  string           `json:"source_cluster_id"`
	SourceIsMillrace bool             `json:"source_is_millrace,omitempty"`
	Upstream         []string         `json:"upstream,omitempty"` // see mirrors.Mirror
	Mode             Mode             `json:"mode"`
	Exact            mirrors.Exact    `json:"exact,omitzero"`
}

// Mode says whether a link copies.
type Mode string

// The modes.
const (
	Running Mode = "running"
	Paused  Mode = "paused"
	Closed  Mode = "closed" // all topics are promoted or being promoted, and the link takes no new ones
)

// Topic is one topic of a link.
type Topic struct {
	Name     string `json:"-"`
	ID       string `json:"id"`
	SourceID string `json:"source_id,omitempty"` // empty if the source has no topic IDs
	Phase    Phase  `json:"phase"`
	SinceMs  int64  `json:"since_ms"` // when it became a copy
	// Partitions is how many the source had at that time. The later ones must be copied from offset 0.
	Partitions int32 `json:"partitions,omitempty"`
	PromotedMs int64 `json:"promoted_ms,omitempty"`
	Failover   bool  `json:"failover,omitempty"`
	// Frozen is set before a promotion makes the source's topic read-only, and cleared after that was undone.
	Frozen bool `json:"frozen,omitempty"`
	// FrozenBy has the tokens of the leases under which Frozen was set. Each may have left an entry in the source's read.only.by.
	FrozenBy []string `json:"frozen_by,omitempty"`
	// Set by a failback. Origin identifies the source's promotion that it has followed.
	Origin   string `json:"origin,omitempty"`
	CutTopic string `json:"cut_topic,omitempty"`
}

// Phase is the part of its life that a topic is in.
type Phase string

// The phases, in their order.
const (
	Copying   Phase = "copying"
	Promoting Phase = "promoting"
	Promoted  Phase = "promoted"
)

// Local returns the topic's metadata, or nil if it has been deleted.
func (t Topic) Local(im *meta.Image) *meta.Topic {
	if local := im.Topic(t.Name); local != nil && local.ID.String() == t.ID {
		return local
	}
	return nil
}

// Partition is what a new leader must know of a partition. Its zero value is that of a partition of which nothing is copied.
type Partition struct {
	Version int64 `json:"version"`
	Step    Step  `json:"step,omitempty"`
	// First is the offset below which nothing has to be copied, because the source had deleted it.
	First int64 `json:"first,omitempty"`
	// InitialEnd is the source's high watermark when the copy began. The source may delete the offsets below it before they are
	// copied: a topic at its retention limit does that at once, and a mirror that was created a little later would lack them too.
	InitialEnd int64 `json:"initial_end,omitempty"`
	// CompleteMs is a time at which the log lacked no tombstone or marker of the source. It is 0 until the copy has begun.
	CompleteMs int64 `json:"complete_ms,omitempty"`
	// DeleteRetentionMs is the lowest delete.retention.ms since then, or 0 if it is unknown.
	DeleteRetentionMs int64 `json:"delete_retention_ms,omitempty"`
	// UnobservedMs is 0, or the start of a period in which the leader did not hear from the source, and the source compacted
	// offsets that were not copied yet. If delete.retention.ms was lowered in that period, tombstones and markers may be missing.
	UnobservedMs int64 `json:"unobserved_ms,omitempty"`
	// Epochs are the source's last leader epochs. Each is stored before its first batch is appended.
	Epochs []mirrors.Epoch `json:"epochs,omitempty"`

	Stop    string `json:"stop,omitempty"`     // why an operator must act
	MaySkip bool   `json:"may_skip,omitempty"` // an operator has allowed the next gap
	Skipped int64  `json:"skipped,omitempty"`

	Promotion *mirrors.Promotion `json:"promotion,omitempty"`

	// Set by a failback. The copy began in CutEpoch, so any record from Cut.Offset on has at least that leader epoch.
	Handover *mirrors.Promotion `json:"handover,omitempty"` // the source's promotion, until the cut is done
	Retained int64              `json:"retained,omitempty"` // see Handover
	Cut      *mirrors.Cut       `json:"cut,omitempty"`
	CutEpoch int32              `json:"cut_epoch,omitempty"`
	CutMs    int64              `json:"cut_ms,omitempty"` // when the cut was done
}

// Step is what the leader of a partition does next.
type Step string

// The steps. A failback begins with Save, and any other partition with Copy.
const (
	Save   Step = "save" // the records that the source lacks must be saved
	Cut    Step = "cut"  // they must be removed from the ISR
	Copy   Step = ""
	Sealed Step = "sealed" // the markers of the promotion are committed
)

var links = meta.Resource{Name: "mirrors"}

func topicsOf(link string) meta.Resource { return meta.Resource{Name: "mirror/" + link} }
func partitionsOf(link, topic string) meta.Resource {
	return meta.Resource{Name: "mirror/" + link + "/" + topic}
}

// decode returns the zero value for an empty text.
func decode[T any](text string) (v T) {
	_ = json.Unmarshal([]byte(text), &v) // put has written it
	return v
}

func put(r meta.Resource, key string, v any) meta.Change {
	text, _ := json.Marshal(v) // cannot fail for the types of this package
	return &meta.ConfigRecord{Resource: r, Key: key, Value: new(string(text))}
}

func removeAll(im *meta.Image, r meta.Resource) (changes []meta.Change) {
	for _, key := range slices.Sorted(maps.Keys(im.Overrides(r))) {
		changes = append(changes, &meta.ConfigRecord{Resource: r, Key: key})
	}
	return changes
}

// Get returns a link.
func Get(im *meta.Image, name string) (Link, bool) {
	text, ok := im.Overrides(links)[name]
	return decode[Link](text), ok
}

// All returns the links, sorted by name.
func All(im *meta.Image) (all []Link) {
	stored := im.Overrides(links)
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		all = append(all, decode[Link](stored[name]))
	}
	return all
}

// Changed reports whether All differs between two images. prev may be nil.
func Changed(prev, next *meta.Image) bool {
	return prev == nil || !maps.Equal(prev.Overrides(links), next.Overrides(links))
}

// Topic returns one of the link's topics.
func (l Link) Topic(im *meta.Image, name string) (Topic, bool) {
	text, ok := im.Overrides(topicsOf(l.Name))[name]
	t := decode[Topic](text)
	t.Name = name
	return t, ok
}

// Topics returns the link's topics, sorted by name. Some may have been deleted.
func (l Link) Topics(im *meta.Image) (topics []Topic) {
	for _, name := range slices.Sorted(maps.Keys(im.Overrides(topicsOf(l.Name)))) {
		t, _ := l.Topic(im, name)
		topics = append(topics, t)
	}
	return topics
}

// TopicsIn returns the link's topics that exist and are in a phase.
func (l Link) TopicsIn(im *meta.Image, phase Phase) []Topic {
	return slices.DeleteFunc(l.Topics(im), func(t Topic) bool { return t.Phase != phase || t.Local(im) == nil })
}

// FailedBackMs returns when a failback last made a topic a copy, or 0.
func FailedBackMs(im *meta.Image, topic string) (ms int64) {
	for name := range im.Overrides(links) {
		if text := im.Overrides(topicsOf(name))[topic]; strings.Contains(text, `"origin"`) { // each commit of a transaction asks
			ms = max(ms, decode[Topic](text).SinceMs)
		}
	}
	return ms
}

// Reader reads the state of one partition, and decodes it only when it has changed. It is not safe for concurrent use.
type Reader struct {
	resource  meta.Resource
	key, text string
	state     Partition
}

// NewReader returns the Reader of a partition.
func NewReader(link, topic string, index int32) Reader {
	return Reader{resource: partitionsOf(link, topic), key: strconv.Itoa(int(index))}
}

// Read returns the state in an image. The caller must not modify what it points to.
func (r *Reader) Read(im *meta.Image) Partition {
	if text := im.Overrides(r.resource)[r.key]; text != r.text {
		r.text, r.state = text, decode[Partition](text)
	}
	return r.state
}

// Partition returns the state of a partition.
func (l Link) Partition(im *meta.Image, topic string, index int32) Partition {
	r := NewReader(l.Name, topic, index)
	return r.Read(im)
}

func (l Link) putPartition(topic string, index int32, p Partition) meta.Change {
	p.Version++
	return put(partitionsOf(l.Name, topic), strconv.Itoa(int(index)), p)
}
