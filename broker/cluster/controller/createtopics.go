package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/broker/security/quota"
	"millrace/net/fair"
	"millrace/net/server"
)

// newTopic is a topic to create, together with its result.
type newTopic struct {
	name        string
	partitions  int32             // -1: the default
	replication int16             // -1: the default
	assignments map[int32][]int32 // by partition; nil: the controller places the replicas
	overrides   map[string]string
	origin      int32 // the broker that creates the topic automatically, or meta.NoBroker
	cause       Cause
	hasRecords  bool // it is imported, and may have had some
	err         *apiError

	configSize int // of overrides
	// The result of validateConfigs.
	validOverrides map[string]string
	invalid        *apiError

	id               meta.ID
	replicas         [][]int32 // by partition
	partitionRecords []meta.Change
}

// CreateTopics handles the CreateTopics request (key 19, versions 2-7).
func (c *Controller) CreateTopics(client server.Client, req *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	topics := newTopics(req.Topics)
	m := c.mutationQuota(client, req.Version >= 6)
	im := c.createTopics(client.Context(), client.User(), topics, req.ValidateOnly, m)
	resp.ThrottleMillis = m.ThrottleMs(time.Now())
	for _, t := range topics {
		resp.Topics = append(resp.Topics, t.response(im, req.Version))
	}
	return resp
}

// createTopics creates the valid topics and sets the result of each. It returns the image that they were validated
// against.
func (c *Controller) createTopics(ctx context.Context, user fair.User, topics []*newTopic, validateOnly bool, m *quota.Mutations) *meta.Image {
	im := c.store.Image()
	if r := cmp.Or(tooManyPartitions(topics, im.ForNewTopic(meta.NoBroker, "num.partitions")), c.checkSize(user, topics)); r != nil {
		for _, t := range topics {
			t.err = r
		}
		return im
	}
	failed := c.inTurnWithClaim(ctx, user, func(cl *claim) *apiError {
		prepared := c.store.Image()
		for _, t := range topics {
			t.validateConfigs(c.rules, prepared)
		}
		return c.commit("create topics", func(current *meta.Image) (changes []meta.Change) {
			im = current
			plan := topicPlan{partitionPlan: c.planPartitions(im, m, cl), unified: make(map[string]string)}
			for _, t := range topics {
				if !validatesAlike(prepared, im, topicResource(t.name)) {
					t.validateConfigs(c.rules, im)
				}
				if t.err == nil {
					t.err = plan.add(t)
				}
				if t.err == nil && !validateOnly {
					changes = append(changes, t.records()...)
				}
			}
			return changes
		})
	})
	for _, t := range topics {
		t.err = cmp.Or(t.err, failed)
	}
	return im
}

// checkSize checks a whole request against the limits on items and configs. It sets the configSize of each topic.
func (c *Controller) checkSize(user fair.User, topics []*newTopic) *apiError {
	items, room := 0, maxConfigBytesPerRequest
	for _, t := range topics {
		items += partitionItems(t.name, 1)
		for _, replicas := range t.assignments {
			items += len(replicas)
		}
		if t.err != nil {
			continue
		}
		t.configSize = c.rules.configSize(t.name, t.overrides)
		room -= max(t.configSize, resourceBytes)
		if room < 0 {
			return c.tooManyConfigs(user)
		}
	}
	return c.checkItems(user, items, maxItemsPerRequest, "topics and replicas")
}

// validateConfigs does the part of the validation that parses configs, which needs no lock.
func (t *newTopic) validateConfigs(rs *Rules, im *meta.Image) {
	change := t.change(im)
	t.invalid = cmp.Or(t.err, checkLengths(t.name, t.overrides))
	if t.invalid == nil {
		t.invalid = rs.validateTopic(change)
	}
	t.validOverrides = change.Next
}

func (t *newTopic) change(im *meta.Image) *ConfigChange {
	return &ConfigChange{Resource: topicResource(t.name), Image: im, Next: t.overrides, Cause: t.cause, New: true}
}

// newTopics reads the topics of a request. A name that occurs more than once gets a single entry, with an error.
func newTopics(topics []kmsg.CreateTopicsRequestTopic) []*newTopic {
	seen := countBy(topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	var out []*newTopic
	for i := range topics {
		t := &topics[i]
		switch n := seen[t.Topic]; {
		case n == 0: // a duplicate that already has its entry
		case n > 1:
			out = append(out, &newTopic{name: t.Topic, err: errorf(kerr.InvalidRequest, "Duplicate topic name.")})
			seen[t.Topic] = 0
		default:
			out = append(out, readNewTopic(t))
		}
	}
	return out
}

func readNewTopic(t *kmsg.CreateTopicsRequestTopic) *newTopic {
	n := &newTopic{name: t.Topic, partitions: t.NumPartitions, replication: t.ReplicationFactor, origin: meta.NoBroker, overrides: make(map[string]string)}
	var nulls []string
	for _, cfg := range t.Configs {
		if cfg.Value == nil {
			nulls = append(nulls, cfg.Name)
			continue
		}
		n.overrides[cfg.Name] = *cfg.Value
	}
	if len(nulls) > 0 {
		n.err = errorf(kerr.InvalidConfig, "Null value not supported for topic configs: %s", strings.Join(nulls, ","))
	}
	for _, a := range t.ReplicaAssignment {
		if n.assignments == nil {
			n.assignments = make(map[int32][]int32)
		}
		if _, twice := n.assignments[a.Partition]; twice {
			n.err = errorf(kerr.InvalidReplicaAssignment, "Found multiple manual partition assignments for partition %d", a.Partition)
		}
		n.assignments[a.Partition] = a.Replicas
	}
	if n.name == meta.ClusterMetadata || n.name == meta.AuditLog {
		n.err = errorf(kerr.InvalidRequest, "Creation of internal topic %s is prohibited.", n.name)
	}
	return n
}

// tooManyPartitions checks a whole request against maxPartitionsPerRequest.
func tooManyPartitions(topics []*newTopic, defaultPartitions int) *apiError {
	total := 0
	for _, t := range topics {
		switch {
		case t.err != nil:
		case t.assignments != nil:
			total += len(t.assignments)
		case t.partitions == -1:
			total += defaultPartitions
		case t.partitions > 0:
			total += int(t.partitions)
		}
	}
	if total > maxPartitionsPerRequest {
		return errorf(kerr.PolicyViolation, "Excessively large number of partitions per request.")
	}
	return nil
}

// topicPlan validates the topics of one request against an image and against each other.
type topicPlan struct {
	*partitionPlan
	unified map[string]string // names added so far, keyed by the name with '.' replaced by '_'
}

func (p *topicPlan) add(t *newTopic) *apiError {
	if err := meta.ValidateTopicName(t.name); err != nil {
		return errorf(kerr.InvalidTopicException, "%v", err)
	}
	if p.im.Topic(t.name) != nil {
		return errorf(kerr.TopicAlreadyExists, "Topic '%s' already exists.", t.name)
	}
	unified := strings.ReplaceAll(t.name, ".", "_")
	reserved := meta.IsInternal(unified) || p.rules.owned(p.im, unified) != nil
	if unified != t.name && reserved { // it would keep the internal topic from being created
		return errorf(kerr.InvalidTopicException, "Topic '%s' collides with the internal topic %s", t.name, unified)
	}
	if other := cmp.Or(p.im.Colliding(t.name), p.unified[unified]); other != "" {
		return errorf(kerr.InvalidTopicException, "Topic '%s' collides with existing topic: %s", t.name, other)
	}
	if t.invalid != nil {
		return t.invalid
	}
	t.overrides = t.validOverrides
	if r := t.change(p.im).review(p.rules.startReviews(p.im)); r != nil {
		return r
	}
	if r := p.claim.takeConfigs(topicResource(t.name), t.configSize); r != nil {
		return r
	}
	add := p.addStored
	if sourceName(t.overrides) != "" {
		add = p.addView
	}
	if r := add(t); r != nil {
		return r
	}
	p.unified[unified] = t.name
	return nil
}

// addStored adds a topic that has partitions of its own.
func (p *topicPlan) addStored(t *newTopic) *apiError {
	if r := t.assign(p.partitionPlan); r != nil {
		return r
	}
	if owned := p.rules.owned(p.im, t.name); owned != nil && len(t.replicas) != 1 {
		return owned.partitionsError()
	}
	setReserved(t.overrides, !t.hasRecords)
	id := cmp.Or(t.id, meta.NewID()) // an import may have chosen it
	records, r := p.create(t.name, id, 0, t.replicas)
	if r != nil {
		return r
	}
	t.id, t.partitionRecords = id, records
	return nil
}

// assign chooses the replicas of each partition.
func (t *newTopic) assign(p *partitionPlan) (r *apiError) {
	im := p.im
	if t.assignments != nil {
		return t.assignManually(p)
	}
	if t.replication < -1 || t.replication == 0 {
		return errorf(kerr.InvalidReplicationFactor, "Replication factor must be larger than 0, or -1 to use the default value.")
	}
	if t.partitions < -1 || t.partitions == 0 {
		return errorf(kerr.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	}
	partitions, replication := int(t.partitions), int(t.replication)
	if partitions == -1 {
		partitions = im.ForNewTopic(t.origin, "num.partitions")
	}
	if replication == -1 {
		key := cmp.Or(p.rules.replicationConfig(t.name), "default.replication.factor")
		if replication, r = defaultReplication(im, t.origin, key); r != nil {
			return r
		}
	}
	t.replicas, r = p.brokers.place(nil, partitions, replication)
	return r
}

func (t *newTopic) assignManually(p *partitionPlan) *apiError {
	if t.replication != -1 {
		return errorf(kerr.InvalidRequest, "A manual partition assignment was specified, but replication factor was not set to -1.")
	}
	if t.partitions != -1 {
		return errorf(kerr.InvalidRequest, "A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	replication := 0
	for _, index := range slices.Sorted(maps.Keys(t.assignments)) {
		replicas := t.assignments[index]
		if r := checkAssignment(p.im, replicas, replication); r != nil {
			return r
		}
		replication = len(replicas)
		if int(index) != len(t.replicas) {
			return errorf(kerr.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
		t.replicas = append(t.replicas, replicas)
	}
	p.brokers.count(t.replicas)
	return nil
}

// records returns the records that create the topic, its configs and its partitions.
func (t *newTopic) records() []meta.Change {
	configs := configChanges(topicResource(t.name), nil, t.overrides)
	return slices.Concat([]meta.Change{&meta.TopicRecord{Name: t.name, ID: t.id}}, configs, t.partitionRecords)
}

func topicResource(name string) meta.Resource {
	return meta.Resource{Type: meta.TopicResource, Name: name}
}

func (t *newTopic) response(im *meta.Image, version int16) kmsg.CreateTopicsResponseTopic {
	out := kmsg.NewCreateTopicsResponseTopic()
	out.Topic = t.name
	out.ErrorCode, out.ErrorMessage = t.err.result()
	out.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	if t.err != nil {
		return out
	}
	out.TopicID = t.id
	out.NumPartitions = int32(len(t.replicas))
	out.ReplicationFactor = int16(len(t.replicas[0]))
	if version < 5 {
		return out
	}
	entries := im.TopicEntries(t.name, t.overrides, len(t.replicas[0]))
	slices.SortFunc(entries, func(a, b config.Entry) int { return strings.Compare(a.Name, b.Name) })
	for _, e := range entries {
		cfg := kmsg.NewCreateTopicsResponseTopicConfig()
		cfg.Name, cfg.Value, cfg.ReadOnly, cfg.IsSensitive = e.Name, e.Value, e.ReadOnly, e.Sensitive
		cfg.Source = int8(e.Source)
		out.Configs = append(out.Configs, cfg)
	}
	return out
}
