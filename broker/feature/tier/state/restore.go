package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/feature/tier/format"
	"millrace/broker/meta"
	"millrace/net/wire"
)

// Snapshot is the content of a backup.
type Snapshot struct {
	Topics         []SavedTopic                 `json:"topics"`
	Groups         map[string]map[string]string `json:"groups,omitempty"` // their configs
	BrokerConfigs  map[string]string            `json:"broker_configs,omitempty"`
	ACLs           []meta.ACL                   `json:"acls,omitempty"`
	Users          []SavedUser                  `json:"users,omitempty"`
	Quotas         []SavedQuota                 `json:"quotas,omitempty"`
	NextProducerID int64                        `json:"next_producer_id,omitempty"`
}

// SavedTopic is a topic or a view in a backup.
type SavedTopic struct {
	Name      string            `json:"name"`
	ID        string            `json:"id,omitempty"`
	Overrides map[string]string `json:"overrides,omitempty"`
	// Inherited has the values that the topic took from its cluster, unless they are the built-in defaults.
	Inherited   map[string]string `json:"inherited,omitempty"`
	Replicas    int16             `json:"replicas,omitempty"`
	LeaderEpoch int32             `json:"leader_epoch,omitempty"` // the highest of its partitions
	Partitions  []Pointer         `json:"partitions,omitempty"`
	// UncleanEpochs has the partitions that have had an unclean election. A group's position from before one must delete nothing.
	UncleanEpochs map[int32]int32 `json:"unclean_epochs,omitzero"`
}

// UncleanEpoch returns the leader epoch of a partition's latest unclean election, or 0. A backup of version 1.0.0 does not say, so
// every election counts as unclean if the positions of groups delete the topic's records.
func (t *SavedTopic) UncleanEpoch(partition int32) int32 {
	if t.UncleanEpochs == nil && t.Overrides[config.ConsumedGroups] != "" {
		return t.LeaderEpoch
	}
	return t.UncleanEpochs[partition]
}

// SavedUser is a SCRAM credential.
type SavedUser struct {
	Name       string `json:"name"`
	Mechanism  int8   `json:"mechanism"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
	Iterations int32  `json:"iterations"`
}

// SavedQuota is the quotas of one entity.
type SavedQuota struct {
	Entity meta.QuotaEntity   `json:"entity"`
	Values map[string]float64 `json:"values"`
}

// Restoration creates what a Snapshot has in one commit. It fails if a topic exists, unless that is [Replaceable], and leaves
// out the users, quotas and configs that do. One without a pin has no topics.
type Restoration struct {
	Snapshot
	PinName   string `json:"pin_name,omitempty"`
	PinObject string `json:"pin_object,omitempty"`
	DryRun    bool   `json:"dry_run,omitempty"` // commit nothing, but fail as the real one would
	// Earlier is the number of topics that earlier commits of the same restore have created.
	Earlier int `json:"earlier,omitempty"`
}

// UserTopics counts the topics that are not internal.
func UserTopics(im *meta.Image) (n int) {
	for _, t := range im.Topics() {
		if !meta.IsInternal(t.Name) {
			n++
		}
	}
	return n
}

// Replaceable reports whether the cluster has a topic of positions that may give way to the saved one. Any question about a group
// creates such a topic, and may write to it. But a cluster without topics of its own has no positions in them to lose.
func Replaceable(im *meta.Image, saved SavedTopic, restoredEarlier int) bool {
	t := im.Topic(saved.Name)
	return t != nil && HoldsPositions(t) && t.ID.String() != saved.ID && UserTopics(im) == restoredEarlier
}

// HoldsPositions reports whether a topic stores the positions of groups.
func HoldsPositions(t *meta.Topic) bool {
	return t.Name == meta.ConsumerOffsets || t.Name == meta.ShareGroupState
}

// Encode returns a Snapshot or a Restoration as compressed JSON. It encodes one topic or group at a time, because the JSON of a
// tenant's configs can have six times their size.
func Encode[T Snapshot | Restoration](v *T) []byte {
	rest, isRestoration := any(*v).(Restoration)
	if !isRestoration {
		rest.Snapshot = any(*v).(Snapshot)
	}
	var out bytes.Buffer
	w, _ := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20)) // the options are valid
	comma := func(i int) string { return ","[:min(i, 1)] }
	fmt.Fprint(w, `{"topics":[`)
	for i, t := range rest.Topics {
		fmt.Fprintf(w, "%s%s", comma(i), marshal(t))
	}
	fmt.Fprint(w, `],"groups":{`)
	for i, name := range slices.Sorted(maps.Keys(rest.Groups)) {
		fmt.Fprintf(w, "%s%s:%s", comma(i), marshal(name), marshal(rest.Groups[name]))
	}
	rest.Topics, rest.Groups = nil, nil
	fmt.Fprintf(w, "}%s", bytes.TrimPrefix(marshal(rest), []byte(`{"topics":null`)))
	_ = w.Close() // the buffer cannot fail
	return out.Bytes()
}

func marshal(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("encode %T: %v", v, err))
	}
	return text
}

// Decode undoes Encode, within about maxBytes of memory.
func Decode[T Snapshot | Restoration](data []byte, maxBytes int64) (*T, error) {
	r, err := zstd.NewReader(bytes.NewReader(data), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(1<<20))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	v := new(T)
	return v, format.DecodeJSON(r, v, maxBytes)
}

// Planner validates the topics of one commit, and returns their records.
type Planner interface {
	// Restore creates a topic, with a new ID if t has none. The earlier changes have the sources of all views, and the
	// removal of a topic that t replaces.
	Restore(t SavedTopic, earlier []meta.Change) (meta.ID, []meta.Change, error)
}

// producerIDMargin is above the number of producer IDs that a cluster hands out after its last backup. Those producers may still run.
const producerIDMargin = 1 << 32

func restore(im *meta.Image, encoded []byte, planner Planner) (changes []meta.Change, _ error) {
	r, err := Decode[Restoration](encoded, math.MaxInt64) // a broker has had it in memory
	if err != nil {
		return nil, &wire.Error{Code: kerr.InvalidRequest, Message: "the restore is malformed: " + err.Error()}
	}
	if im.Overrides(pins)[r.PinName] != "" { // a repetition
		return nil, nil
	}
	if r.PinName != "" {
		changes = append(changes, put(pins, r.PinName, Pin{newSpan(im), r.PinObject}))
	}
	for _, t := range r.Topics {
		if Replaceable(im, t, r.Earlier) {
			changes = append(changes, &meta.RemoveTopicRecord{ID: im.Topic(t.Name).ID})
		}
		id, created, err := planner.Restore(t, changes)
		if err != nil {
			return nil, err
		}
		changes = append(changes, created...)
		for i, p := range t.Partitions {
			p.Sequence, p.Key, p.Restoring, p.Pin = 1, "", true, r.PinName
			changes = append(changes, put(pointerResource(id.String(), int32(i)), pointerKey, p))
		}
		if len(t.Partitions) > 0 {
			changes = append(changes, put(topics, id.String(), Topic{newSpan(im), int32(len(t.Partitions))}))
		}
	}
	if r.DryRun {
		return nil, nil
	}
	if next := r.NextProducerID + producerIDMargin; r.NextProducerID > 0 && next > im.NextProducerID {
		changes = append(changes, &meta.ProducerIDsRecord{BrokerID: -1, BrokerEpoch: -1, NextProducerID: next})
	}
	return slices.Concat(changes, r.groupRecords(im), r.securityRecords(im)), nil
}

// groupRecords does not apply the rules for clients. Those concern the moment of a change: a dead-letter topic must exist then, for
// example, but may be deleted later.
func (s *Snapshot) groupRecords(im *meta.Image) (changes []meta.Change) {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		resource := meta.Resource{Type: meta.GroupResource, Name: name}
		if im.Overrides(resource) != nil {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(s.Groups[name])) {
			changes = append(changes, &meta.ConfigRecord{Resource: resource, Key: key, Value: new(s.Groups[name][key])})
		}
	}
	return changes
}

func (s *Snapshot) securityRecords(im *meta.Image) (changes []meta.Change) {
	for _, a := range s.ACLs {
		if !im.ACLs().Contains(a) {
			changes = append(changes, &meta.AccessControlEntryRecord{ID: meta.NewID(), ACL: a})
		}
	}
	for _, u := range s.Users {
		if !HasUser(im, u.Name) {
			changes = append(changes, &meta.UserScramCredentialRecord{
				Name: u.Name, Mechanism: u.Mechanism, Salt: u.Salt, StoredKey: u.StoredKey, ServerKey: u.ServerKey, Iterations: u.Iterations,
			})
		}
	}
	for _, q := range s.Quotas {
		for _, key := range slices.Sorted(maps.Keys(q.Values)) {
			if _, set := im.Quotas().Of(q.Entity)[key]; !set {
				changes = append(changes, &meta.ClientQuotaRecord{Entity: q.Entity, Key: key, Value: q.Values[key]})
			}
		}
	}
	return changes
}

// HasUser reports whether a user has a password for any mechanism.
func HasUser(im *meta.Image, name string) bool {
	return im.ScramCredential(name, meta.ScramNumber("SCRAM-SHA-256")) != nil || im.ScramCredential(name, meta.ScramNumber("SCRAM-SHA-512")) != nil
}
