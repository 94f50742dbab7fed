package state

import (
	"cmp"
	"slices"
	"strconv"

	"millrace/broker/feature/tier/format"
	"millrace/broker/meta"
)

var (
	cluster = meta.Resource{Name: "tier"}
	topics  = meta.Resource{Name: "tier-topics"}
	backups = meta.Resource{Name: "tier-backups"}
	pins    = meta.Resource{Name: "tier-pins"}
)

// Owner is the proof that a store belongs to this cluster and to no copy of it. The store has an object with the number and the
// token, both of which change regularly.
type Owner struct {
	Number        int64  `json:"number"`
	Token         string `json:"token"`
	PreviousToken string `json:"previous_token,omitempty"`
	// Dir has all objects of the cluster. It is the cluster's ID and a random text, because two clusters may be given one ID.
	Dir string `json:"dir"`
	// Key is for new objects. It is empty until the active brokers have the same first key, and changes once all have the next.
	Key format.KeyID `json:"key,omitempty"`
	// Brokers have seen an owner object. A partition is uploaded only if all its replicas are on those.
	Brokers []int32 `json:"brokers,omitempty"`
	// Places says on which disks, and in which boot of its machine, each broker was last seen. A copy of the disks has another place.
	Places map[int32]string `json:"places,omitempty"`
	// URL is where the object was written.
	URL string `json:"url,omitempty"`
}

// OwnerOf returns the zero Owner if the cluster has never used a store.
func OwnerOf(im *meta.Image) Owner { return decode[Owner](im.Overrides(cluster)["owner"]) }

// Rounds counts the backups that were begun.
type Rounds struct {
	Last    int64 `json:"last"`
	BeganMs int64 `json:"began_ms"`
	Pending bool  `json:"pending,omitempty"` // the last one is neither complete nor given up
	Full    bool  `json:"full,omitempty"`    // it reuses no objects but those of tiered records
	// HoldUntilMs is the time until which the pending backup keeps queues from deleting their finished records.
	HoldUntilMs int64 `json:"hold_until_ms,omitempty"`
}

// MaxHoldMs is the longest hold.
const MaxHoldMs = 10 * 60_000

// HoldsQueues reports whether queues must keep their finished records for now. A job that moves from one partition to another
// might otherwise be in neither when the backup reads them.
func HoldsQueues(im *meta.Image, nowMs int64) bool {
	left := RoundsOf(im).HoldUntilMs - nowMs
	return 0 < left && left <= 2*MaxHoldMs // the clock may have been set back
}

// RoundsOf returns the zero Rounds if no backup was begun.
func RoundsOf(im *meta.Image) Rounds { return decode[Rounds](im.Overrides(cluster)["rounds"]) }

// Backup is a complete backup whose objects are kept.
type Backup struct {
	Number    int64  `json:"number"`
	Name      string `json:"name"`
	CreatedMs int64  `json:"created_ms"`
	// RecoveryMs is the time up to which it has every record that was committed.
	RecoveryMs int64 `json:"recovery_ms"`
	// LacksTopics is set if the backup before it has a topic that this one does not.
	LacksTopics bool `json:"lacks_topics,omitempty"`
}

// Backups returns the backups, oldest first.
func Backups(im *meta.Image) (all []Backup) {
	for _, text := range im.Overrides(backups) {
		all = append(all, decode[Backup](text))
	}
	slices.SortFunc(all, func(a, b Backup) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

// HasBackups reports whether a backup is kept or pending.
func HasBackups(im *meta.Image) bool { return len(im.Overrides(backups)) > 0 || RoundsOf(im).Pending }

// SweepRequest counts how often an operator has deleted backups. The leaders then sweep at once,
// which would cost too much after each expiry.
func SweepRequest(im *meta.Image) int64 { return decode[int64](im.Overrides(cluster)["sweep"]) }

// Span is the backups that may refer to something: those from number Since on, and below Until once that is set.
type Span struct {
	Since int64 `json:"since,omitempty"`
	Until int64 `json:"until,omitempty"`
}

// Needed reports whether the span has not ended, or includes a backup that is kept or pending.
func (s Span) Needed(im *meta.Image) bool {
	includes := func(number int64) bool { return s.Since <= number && number < s.Until }
	for key := range im.Overrides(backups) {
		if number, _ := strconv.ParseInt(key, 10, 64); includes(number) {
			return true
		}
	}
	r := RoundsOf(im)
	return s.Until == 0 || r.Pending && includes(r.Last)
}

func newSpan(im *meta.Image) Span {
	if r := RoundsOf(im); !r.Pending {
		return Span{Since: r.Last + 1}
	}
	return Span{Since: RoundsOf(im).Last}
}

// Topic is a topic that may have objects. Its span ends after its deletion.
type Topic struct {
	Span
	Partitions int32 `json:"partitions"`
}

// HasObjects reports whether a topic may have a Pointer.
func HasObjects(im *meta.Image, topic meta.ID) bool {
	all := im.Overrides(topics)
	return len(all) > 0 && all[topic.String()] != ""
}

// DeletedTopics returns the deleted topics that may have objects, by ID.
func DeletedTopics(im *meta.Image) map[string]Topic {
	deleted := map[string]Topic{}
	for key, text := range im.Overrides(topics) {
		if id, _ := meta.ParseID(key); im.TopicByID(id) == nil {
			deleted[key] = decode[Topic](text)
		}
	}
	return deleted
}

// Pin is an object by which a restore keeps a backup from being deleted. Its span ends when no Pointer names it.
type Pin struct {
	Span
	Object string `json:"object"`
}

// Pins returns the pins by the name that pointers have.
func Pins(im *meta.Image) map[string]Pin {
	all := map[string]Pin{}
	for name, text := range im.Overrides(pins) {
		all[name] = decode[Pin](text)
	}
	return all
}
