package state

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"

	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/meta"
	"millrace/replication/isr"
)

// Pointer says what the store has of a partition. Its zero value says that there is nothing.
type Pointer struct {
	Sequence int64  `json:"sequence,omitempty"`
	Manifest string `json:"manifest,omitempty"`
	// The store has the offsets [Start, End). The manifest may still list objects below Start.
	Start     int64 `json:"start,omitempty"`
	End       int64 `json:"end,omitempty"`
	LastEpoch int32 `json:"last_epoch,omitempty"` // of the offset before End; means nothing unless Start < End
	// LocalFrom is the offset from which a log that is made from the store must have the records too.
	LocalFrom int64 `json:"local_from,omitempty"`
	// Serves means that the partition is tiered: the store serves consumers, Start is the log start offset, and replicas may delete
	// the records below End. The objects of a pointer that does not serve are only for backups.
	Serves bool `json:"serves,omitempty"`

	// From the manifest. Key is empty unless all objects have the same key, and are in the partition's own directory.
	Bytes        int64         `json:"bytes,omitempty"`
	Objects      int64         `json:"objects,omitempty"`
	MaxTimestamp int64         `json:"max_timestamp,omitempty"`
	Oldest       format.Oldest `json:"oldest,omitzero"`
	Key          format.KeyID  `json:"key,omitempty"`

	// SinceMs is when the first object was uploaded. It is set only if the pointer does not serve.
	SinceMs int64 `json:"since_ms,omitempty"`
	// Suspect has offsets whose objects may be missing or corrupt. The leader uploads them again, as far as its log has them.
	Suspect Offsets `json:"suspect,omitzero"`

	// Only the copy in a backup has a tail, which a restore takes over: a second manifest, for the offsets [End, TailEnd). A pointer that
	// serves ends at a last stable offset, which may be in the middle of a committed transaction, or far behind.
	Tail    string `json:"tail,omitempty"`
	TailEnd int64  `json:"tail_end,omitempty"`

	// Set by a restore. Restoring and SkipsLost are as in isr.Tier. Pin names the Pin that keeps the backup's objects, until the
	// partition has its own.
	Restoring bool   `json:"restoring,omitempty"`
	SkipsLost bool   `json:"skips_lost,omitempty"`
	Pin       string `json:"pin,omitempty"`
}

// Offsets is the range [From, UpTo).
type Offsets struct {
	From int64 `json:"from"`
	UpTo int64 `json:"up_to"`
}

// IsEmpty reports whether the range has no offset.
func (o Offsets) IsEmpty() bool { return o.From >= o.UpTo }

// Including returns the least range that has both.
func (o Offsets) Including(other Offsets) Offsets {
	if o.IsEmpty() {
		return other
	}
	return Offsets{min(o.From, other.From), max(o.UpTo, other.UpTo)}
}

// Empty returns a pointer with the sequence number of p that has no objects and goes on at an offset.
func (p Pointer) Empty(offset int64) Pointer {
	return Pointer{Sequence: p.Sequence, Start: offset, End: offset, LocalFrom: offset}
}

// HasRecords reports whether the store has offsets that are not deleted.
func (p Pointer) HasRecords() bool { return p.Start < p.End }

func (p *Pointer) raiseStart(offset int64) {
	p.Start = max(p.Start, offset)
	p.End, p.LocalFrom = max(p.End, p.Start), max(p.LocalFrom, p.Start)
}

const (
	pointerPrefix = "tier/"
	pointerKey    = "pointer"
)

func pointerResource(topicID string, index int32) meta.Resource {
	return meta.Resource{Name: pointerPrefix + topicID + "/" + strconv.Itoa(int(index))}
}

// PointerOf returns the pointer of a partition.
func PointerOf(im *meta.Image, topic meta.ID, index int32) Pointer {
	r := NewReader(topic, index)
	return r.Read(im)
}

// EachPointer calls f with the pointers of the existing topics that may have objects.
func EachPointer(im *meta.Image, f func(Pointer)) {
	for key := range im.Overrides(topics) {
		id, _ := meta.ParseID(key) // update has checked it
		for i, t := 0, im.TopicByID(id); t != nil && i < len(t.Partitions); i++ {
			f(PointerOf(im, id, int32(i)))
		}
	}
}

// Reader is PointerOf for a caller that asks often. It belongs to one goroutine.
type Reader struct {
	resource meta.Resource
	text     string
	pointer  Pointer
}

// NewReader returns the Reader of a partition.
func NewReader(topic meta.ID, index int32) Reader {
	return Reader{resource: pointerResource(topic.String(), index)}
}

// Read decodes the pointer only if it has changed.
func (r *Reader) Read(im *meta.Image) Pointer {
	if text := im.Overrides(r.resource)[pointerKey]; text != r.text {
		r.text, r.pointer = text, decode[Pointer](text)
	}
	return r.pointer
}

// EachChanged calls f for each partition whose pointer differs between two images. prev may be nil.
func EachChanged(prev, next *meta.Image, f func(topic meta.ID, index int32)) {
	next.EachChangedOverrides(prev, func(r meta.Resource, _, _ map[string]string) {
		rest, isPointer := strings.CutPrefix(r.Name, pointerPrefix)
		topic, number, _ := strings.Cut(rest, "/")
		if r.Type == 0 && isPointer {
			id, _ := meta.ParseID(topic) // pointerResource has written both
			index, _ := strconv.Atoi(number)
			f(id, int32(index))
		}
	})
}

// IsTiered reports whether a topic's config asks for tiered storage. Internal topics are read whole at each failover, so they stay
// local.
func IsTiered(t *meta.Topic) bool {
	return t.Config.RemoteStorage && (!t.Internal || t.Name == meta.AuditLog)
}

// Copies reports whether a topic's records are uploaded before the replicas delete them.
func Copies(t *meta.Topic) bool { return IsTiered(t) && !tierconfig.Of(t.Config).CopyDisabled }

// TierOf returns what the replicas of a partition must know, or nil.
func TierOf(im *meta.Image, t *meta.Topic, index int32) *isr.Tier {
	if !IsTiered(t) && !HasObjects(im, t.ID) {
		return nil
	}
	p := PointerOf(im, t.ID, index)
	if !p.Serves && !p.Restoring && !IsTiered(t) {
		return nil
	}
	tier := &isr.Tier{
		Manifest: p.Manifest, Start: p.Start, End: p.End, LastEpoch: isr.NoLeaderEpoch, LocalFrom: p.LocalFrom, MaxTimestamp: p.MaxTimestamp,
		Serves: p.Serves, Restoring: p.Restoring, SkipsLost: p.SkipsLost, Tail: p.Tail, TailEnd: p.TailEnd, KeepFrom: math.MaxInt64,
	}
	if p.HasRecords() {
		tier.LastEpoch = isr.LeaderEpoch(p.LastEpoch)
	}
	switch {
	case p.Restoring:
		tier.KeepFrom = 0
	case p.Serves && !p.Suspect.IsEmpty(): // the log may have the last copy
		tier.KeepFrom = min(max(p.Suspect.From, p.Start), p.End)
	case p.Serves && (Copies(t) || p.HasRecords()):
		tier.KeepFrom = p.End
	}
	if p.Serves && !p.Restoring && !t.Config.DefersRecords { // a replica must have the messages that wait
		tier.SkipTo = p.End
	}
	return tier
}

// Discard returns the records that give up all that the store has of a partition, if it has offsets at or above from. served reports
// that the log may lack what is given up.
func Discard(im *meta.Image, topic meta.ID, index int32, from int64) (changes []meta.Change, served bool) {
	p := PointerOf(im, topic, index)
	if p.End > from && HasObjects(im, topic) {
		changes = []meta.Change{put(pointerResource(topic.String(), index), pointerKey, Pointer{Sequence: p.Sequence + 1})}
	}
	return changes, p.End > from && p.Serves
}

// decode returns the zero value for an empty text.
func decode[T any](text string) (v T) {
	if text != "" {
		_ = json.Unmarshal([]byte(text), &v) // put has written it
	}
	return v
}

func put(r meta.Resource, key string, v any) meta.Change {
	return &meta.ConfigRecord{Resource: r, Key: key, Value: new(string(marshal(v)))}
}
