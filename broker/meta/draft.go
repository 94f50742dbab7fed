package meta

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"millrace/broker/base/config"
)

// draft collects the changes that turn the base image into the next one. It never modifies base. One goroutine uses a
// draft, and discards it if a record cannot be applied.
type draft struct {
	base *Image
	// topics and names hold every changed topic, by ID and by name. A nil entry in names is a deleted topic.
	topics map[ID]*draftTopic
	names  map[string]*draftTopic

	configs       map[Resource]map[string]string // copies of the overrides that have changed
	brokerConfig  bool                           // a config of this node or of the cluster has changed
	features      map[string]int16               // nil: unchanged
	registrations map[int32]*RegisterBrokerRecord
	nextProducer  int64
	hosted        int // the next HostedCount
	removed       []removedTopic
	security      securityDraft
	opaque        []*opaqueRecord
	replicas      replicaSets
	directories   directorySets
	lenient       func(error) // if not nil, invalid configs are reported here and ignored
}

// draftTopic is a topic that is being changed. topic is a shallow copy, or nil once the topic is deleted. Its
// partitions and overrides are copied on first write, which the owns flags record.
type draftTopic struct {
	topic          *Topic
	ownsPartitions bool
	ownsOverrides  bool
	resolve        bool // Config must be resolved again
	inherits       bool // resolve is set only because the broker's config has changed
}

func newDraft(base *Image) *draft {
	return &draft{
		base:         base,
		topics:       make(map[ID]*draftTopic),
		names:        make(map[string]*draftTopic),
		configs:      make(map[Resource]map[string]string),
		nextProducer: base.NextProducerID,
		hosted:       base.HostedCount,
		removed:      slices.Clip(base.removed), // so that the first deletion copies the list
		opaque:       slices.Clip(base.opaque),
		replicas:     make(replicaSets),
		directories:  make(directorySets),
	}
}

// place puts a whole topic into the draft.
func (d *draft) place(t *Topic) {
	dt := &draftTopic{topic: t, ownsPartitions: true}
	d.topics[t.ID], d.names[t.Name] = dt, dt
	for i := range t.Partitions {
		d.countHosted(nil, t.Partitions[i].Replicas)
	}
}

// countHosted notes that the replicas of a partition change.
func (d *draft) countHosted(old, now []int32) {
	if slices.Contains(old, d.base.NodeID) {
		d.hosted--
	}
	if slices.Contains(now, d.base.NodeID) {
		d.hosted++
	}
}

// byID returns a topic for changing, or nil if it does not exist.
func (d *draft) byID(id ID) *draftTopic {
	if dt, ok := d.topics[id]; ok {
		if dt.topic == nil {
			return nil
		}
		return dt
	}
	return d.open(d.base.TopicByID(id))
}

// byName returns a topic for changing, or nil if it does not exist.
func (d *draft) byName(name string) *draftTopic {
	if dt, ok := d.names[name]; ok {
		return dt
	}
	return d.open(d.base.Topic(name))
}

func (d *draft) open(t *Topic) *draftTopic {
	if t == nil {
		return nil
	}
	copied := *t
	dt := &draftTopic{topic: &copied}
	d.topics[t.ID], d.names[t.Name] = dt, dt
	return dt
}

func (dt *draftTopic) partitions() []Partition {
	if !dt.ownsPartitions {
		dt.topic.Partitions, dt.ownsPartitions = slices.Clone(dt.topic.Partitions), true
	}
	return dt.topic.Partitions
}

func (dt *draftTopic) overrides() map[string]string {
	if !dt.ownsOverrides {
		dt.topic.Overrides, dt.ownsOverrides = writableCopy(dt.topic.Overrides), true
	}
	return dt.topic.Overrides
}

func (r *TopicRecord) apply(d *draft) error {
	if d.byName(r.Name) != nil {
		return fmt.Errorf("topic %q already exists", r.Name)
	}
	if r.ID.IsZero() || d.byID(r.ID) != nil {
		return fmt.Errorf("topic %q cannot have ID %s, which is zero or already in use", r.Name, r.ID)
	}
	d.place(&Topic{Name: r.Name, ID: r.ID, Internal: IsInternal(r.Name)})
	d.topics[r.ID].resolve = true
	return nil
}

func (r *PartitionRecord) apply(d *draft) error {
	dt := d.byID(r.TopicID)
	if dt == nil {
		return fmt.Errorf("cannot create partition %d of unknown topic ID %s", r.Partition, r.TopicID)
	}
	p := Partition{
		Leader:         r.Leader,
		LeaderEpoch:    r.LeaderEpoch,
		PartitionEpoch: r.PartitionEpoch,
		Replicas:       d.replicas.share(r.Replicas),
		ISR:            d.replicas.share(r.ISR),
		ELR:            d.replicas.share(r.EligibleLeaders),
		Unverified:     d.replicas.share(r.LastKnownELR),
		UncleanEpoch:   r.UncleanEpoch,
		CutTo:          r.CutTo,
		Adding:         d.replicas.share(r.AddingReplicas),
		Removing:       d.replicas.share(r.RemovingReplicas),
		Directories:    d.directories.share(r.Directories),
	}
	parts := dt.partitions()
	switch n := int(r.Partition); {
	case 0 <= n && n < len(parts):
		d.countHosted(parts[n].Replicas, p.Replicas)
		parts[n] = p
	case n == len(parts):
		d.countHosted(nil, p.Replicas)
		dt.topic.Partitions = append(parts, p)
	default:
		return fmt.Errorf("cannot create partition %d of topic %q, which has %d partitions", r.Partition, dt.topic.Name, len(parts))
	}
	return nil
}

func (r *PartitionChangeRecord) apply(d *draft) error {
	dt := d.byID(r.TopicID)
	if dt == nil {
		return fmt.Errorf("cannot change partition %d of unknown topic ID %s", r.Partition, r.TopicID)
	}
	parts := dt.partitions()
	if r.Partition < 0 || int(r.Partition) >= len(parts) {
		return fmt.Errorf("cannot change partition %d of topic %q, which has %d partitions", r.Partition, dt.topic.Name, len(parts))
	}
	p := &parts[r.Partition]
	d.replicas.update(&p.ISR, r.ISR)
	d.replicas.update(&p.ELR, r.EligibleLeaders)
	d.replicas.update(&p.Unverified, r.LastKnownELR)
	if r.Replicas != nil {
		d.countHosted(p.Replicas, r.Replicas)
		p.Replicas = d.replicas.share(r.Replicas)
	}
	d.replicas.update(&p.Adding, r.AddingReplicas)
	d.replicas.update(&p.Removing, r.RemovingReplicas)
	if r.Directories != nil {
		p.Directories = d.directories.share(r.Directories)
	} else if r.Replicas != nil {
		p.Directories = nil // they belonged to the previous replicas
	}
	if r.Leader != LeaderUnchanged {
		p.Leader = r.Leader
		p.LeaderEpoch++ // as in Kafka, each record that names a leader starts an epoch
	}
	if r.Unclean {
		p.UncleanEpoch = p.LeaderEpoch
	}
	if r.CutTo != nil && *r.CutTo == NoCut {
		p.CutTo = nil
	} else if r.CutTo != nil {
		p.CutTo = r.CutTo
	}
	p.PartitionEpoch++
	return nil
}

func (r *RemoveTopicRecord) apply(d *draft) error {
	dt := d.byID(r.ID)
	if dt == nil {
		return fmt.Errorf("cannot delete unknown topic ID %s", r.ID)
	}
	name := dt.topic.Name
	for i := range dt.topic.Partitions {
		d.countHosted(dt.topic.Partitions[i].Replicas, nil)
	}
	d.removed = append(d.removed, removedTopic{r.ID, name})
	d.removed = d.removed[max(len(d.removed)-maxRemovedTopics, 0):]
	dt.topic = nil
	d.names[name] = nil
	// A replay sees every topic that ever existed. To bound memory, keep no entry for a topic that is not in base.
	if d.base.TopicByID(r.ID) == nil {
		delete(d.topics, r.ID)
	}
	if d.base.Topic(name) == nil {
		delete(d.names, name)
	}
	return nil
}

func (r *ConfigRecord) apply(d *draft) error {
	if r.Type == TopicResource {
		dt := d.byName(r.Name)
		if dt == nil {
			return fmt.Errorf("cannot set config %s of unknown topic %q", r.Key, r.Name)
		}
		setOverride(dt.overrides(), r)
		dt.resolve = true
		return nil
	}
	own, ok := d.configs[r.Resource]
	if !ok {
		own = writableCopy(d.base.Overrides(r.Resource))
		d.configs[r.Resource] = own
	}
	setOverride(own, r)
	if r.Resource == brokerSettings && isOnlyCleanElections(r.Key) || r.Resource == ChosenDefaults ||
		r.Type == BrokerResource && (r.Name == "" || r.Name == strconv.Itoa(int(d.base.NodeID))) {
		d.brokerConfig = true
	}
	return nil
}

func setOverride(m map[string]string, r *ConfigRecord) {
	if r.Value == nil {
		delete(m, r.Key)
		return
	}
	m[r.Key] = *r.Value
}

func (r *ProducerIDsRecord) apply(d *draft) error {
	if r.NextProducerID < d.nextProducer {
		return fmt.Errorf("next producer ID decreases from %d to %d", d.nextProducer, r.NextProducerID)
	}
	d.nextProducer = r.NextProducerID
	return nil
}

func (r *FeatureLevelRecord) apply(d *draft) error {
	if r.Name == LevelFeature { // the records of a level follow this one, in the log and in a snapshot
		if err := CheckLevel(HighestLevel, r.Level); err != nil {
			return err
		}
	}
	if d.features == nil {
		d.features = writableCopy(d.base.Features)
	}
	if r.Level == 0 && protocolFeatures[r.Name] == 0 { // for a protocol feature, no level means the highest
		delete(d.features, r.Name)
		return nil
	}
	d.features[r.Name] = r.Level
	return nil
}

func (r *RegisterBrokerRecord) apply(d *draft) error {
	d.brokers()[r.BrokerID] = r
	return nil
}

func (r *BrokerRegistrationChangeRecord) apply(d *draft) error {
	old := d.brokers()[r.BrokerID]
	if old == nil || old.BrokerEpoch != r.BrokerEpoch {
		return fmt.Errorf("cannot change broker %d, which is not registered with epoch %d", r.BrokerID, r.BrokerEpoch)
	}
	next := *old
	if r.Fenced != 0 {
		next.Fenced = r.Fenced > 0
	}
	if r.InControlledShutdown > 0 {
		next.InControlledShutdown = true
	}
	if r.LogDirs != nil {
		next.LogDirs = r.LogDirs
	}
	d.brokers()[r.BrokerID] = &next
	return nil
}

func (r *clearELRRecord) apply(d *draft) error {
	names := []string{r.TopicName}
	if r.TopicName == "" {
		names = slices.Collect(maps.Keys(d.names))
		d.base.byName.each(func(name string, _ *Topic) { names = append(names, name) })
	}
	for _, name := range names {
		dt := d.byName(name)
		if dt == nil {
			continue
		}
		for i, p := range dt.topic.Partitions {
			if len(p.ELR) > 0 { // Kafka applies a PartitionChangeRecord to exactly these
				dt.partitions()[i].ELR = nil
				dt.partitions()[i].PartitionEpoch++
			}
		}
	}
	return nil
}

func (r *opaqueRecord) apply(d *draft) error {
	d.opaque = append(d.opaque, r)
	return nil
}

func (r *UnregisterBrokerRecord) apply(d *draft) error {
	delete(d.brokers(), r.BrokerID)
	return nil
}

// brokers returns the draft's own copy of the registrations.
func (d *draft) brokers() map[int32]*RegisterBrokerRecord {
	if d.registrations == nil {
		d.registrations = writableCopy(d.base.registrations)
	}
	return d.registrations
}

func (*NoOpRecord) apply(*draft) error             { return nil }
func (*beginTransactionRecord) apply(*draft) error { return errNestedTransaction }
func (*endTransactionRecord) apply(*draft) error   { return errNestedTransaction }
func (*abortTransactionRecord) apply(*draft) error { return errNestedTransaction }

var errNestedTransaction = fmt.Errorf("unexpected begin, end or abort transaction record")

// replicaSets interns replica lists, so that 100,000 partitions on one node share one slice.
type replicaSets map[string][]int32

// share returns the interned slice that equals v, and interns v if there is none. It returns nil if v is empty.
func (s replicaSets) share(v []int32) []int32 {
	if len(v) == 0 {
		return nil
	}
	key := make([]byte, 0, 64)
	for _, id := range v {
		key = binary.BigEndian.AppendUint32(key, uint32(id))
	}
	if kept, ok := s[string(key)]; ok {
		return kept
	}
	s[string(key)] = v
	return v
}

// update sets a list to the interned v, unless v is nil.
func (s replicaSets) update(list *[]int32, v []int32) {
	if v != nil {
		*list = s.share(v)
	}
}

// directorySets interns directory lists, as replicaSets does replica lists.
type directorySets map[string][]ID

// share returns the interned slice that equals v, and interns v if there is none. It returns nil if all directories are
// unknown.
func (s directorySets) share(v []ID) []ID {
	key := make([]byte, 0, 128)
	known := false
	for _, id := range v {
		key = append(key, id[:]...)
		known = known || !id.IsZero()
	}
	if !known {
		return nil
	}
	if kept, ok := s[string(key)]; ok {
		return kept
	}
	s[string(key)] = v
	return v
}

// resolveTopic resolves a topic's overrides against the broker's config and the topic's Requirements.
//
// It returns an error if the commit itself makes the overrides invalid. Overrides that are invalid during replay, or
// were invalid before a change of the broker's config, are left out of Config but stay in Overrides. They were valid
// when they were written, and one topic must not prevent the node from starting or its config from being changed. The
// exception is config.NeedsExtension.
func (d *draft) resolveTopic(b *config.Broker, dt *draftTopic) (*config.Topic, error) {
	t := dt.topic
	required := Requirements(b, t.Name)
	resolved, err := b.ResolveTopic(required.Apply(b, t.Overrides))
	if err == nil {
		return resolved, nil
	}
	err = fmt.Errorf("topic %q: %w", t.Name, err)
	switch {
	case d.lenient != nil:
		d.lenient(err)
	case !dt.inherits || d.base.Config == nil:
		return nil, err
	default:
		if _, before := d.base.Config.ResolveTopic(t.Overrides); before == nil {
			return nil, err
		}
	}
	usable := make(map[string]string)
	for _, k := range slices.Sorted(maps.Keys(t.Overrides)) {
		usable[k] = t.Overrides[k]
		o := b.Table().TopicOption(k)
		switch _, err := b.ResolveTopic(usable); {
		case o == nil && config.NeedsExtension(k, usable[k]):
			return nil, fmt.Errorf("topic %q has the config %s, but this node was built without that feature and could lose records",
				t.Name, k)
		case err != nil && o != nil && o.Fallback != "":
			usable[k] = o.Fallback
		case err != nil:
			delete(usable, k)
		}
	}
	return b.ResolveTopic(required.Apply(b, usable))
}
