package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/feature/tier/tiers"
	"millrace/broker/meta"
	"millrace/net/wire"
)

// plan is a restore in preparation.
type plan struct {
	tiers.Command
	im      *meta.Image
	keys    *format.Keys
	outcome tiers.Outcome

	predatesKey bool
	warned      map[string]int // by format
}

const predatesKeyWarning = "the backup is from before the encryption, so anybody with access to the store could have changed it"

// maxWarnings bounds each kind of warning, so that one tenant's topics hide no other kind.
const maxWarnings = 20

func (p *plan) warn(format string, args ...any) {
	p.warned[format]++
	if p.warned[format] <= maxWarnings {
		p.outcome.Warnings = append(p.outcome.Warnings, fmt.Sprintf(format, args...))
	}
}

func (s *Service) restore(ctx context.Context, c tiers.Command) (tiers.Outcome, error) {
	name, snapshot, err := s.choose(ctx, c)
	if err != nil {
		return tiers.Outcome{}, err
	}
	p := &plan{Command: c, im: s.Image(), keys: s.Bucket.Keys, predatesKey: s.predatesKey(name), warned: map[string]int{}}
	p.outcome.Backups = []tiers.Backup{Describe(name)}
	if format.KeyOf(name) != format.Plain && state.OwnerOf(p.im).Key == format.Plain { // its manifests must not name encrypted objects
		return p.outcome, refuse(kerr.InvalidConfig, "the backup is encrypted, but this cluster is not yet; give every node the same key file")
	}
	if err := p.adapt(snapshot); err != nil {
		return p.outcome, err
	}
	parts := split(*snapshot)
	for _, r := range parts {
		r.DryRun = true
		if r.Earlier > 0 { // the sources of its views may not exist yet
			r.Topics, r.Earlier = slices.DeleteFunc(slices.Clone(r.Topics), isView), 0
		}
		if err := s.commitRestore(ctx, &r); err != nil {
			return p.outcome, err
		}
	}
	if c.DryRun {
		return p.outcome, s.checkNotExpiring(ctx, name)
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		if err = s.commitPinned(ctx, name, &parts[i]); err != nil && parts[i].Earlier > 0 {
			err = fmt.Errorf("only %d of the topics are known to be restored, so begin again on a new cluster: %v", parts[i].Earlier, err)
		}
	}
	return p.outcome, err
}

func (s *Service) commitPinned(ctx context.Context, backup string, r *state.Restoration) (err error) {
	if len(r.Topics) == 0 {
		return s.commitRestore(ctx, r)
	}
	if r.PinObject, err = s.pin(ctx, backup); err != nil {
		return err
	}
	r.PinName = rand.Text()[:12]
	err = s.commitRestore(ctx, r)
	if _, refused := errors.AsType[*wire.Error](err); refused {
		_ = s.Bucket.Store.Delete(ctx, r.PinObject) // a pin that stays only keeps a backup, and `backup delete` names it
	}
	return err
}

func (s *Service) commitRestore(ctx context.Context, r *state.Restoration) error {
	err := s.Change(ctx, state.Change{Restore: state.Encode(r)})
	if refusal, ok := errors.AsType[*wire.Error](err); ok && len(r.Topics) > 1 && refusal.Code != kerr.TopicAlreadyExists {
		return &wire.Error{Code: refusal.Code, Message: refusal.Message + " To restore the other topics, leave it out with --exclude."}
	}
	return err
}

func sizeOf(configs map[string]string) (n int) {
	for key, value := range configs {
		n += len(key) + len(value)
	}
	return n
}

const (
	// maxPartBytes keeps a compressed Restoration within the limit of a request to the controller.
	maxPartBytes = 4 << 20
	// compressedPointerBytes is about the size of a partition in it.
	compressedPointerBytes = 40
)

// split returns the commits of a restore. There is only one unless the configs are very large. Otherwise the ACLs and the configs of
// groups precede the topics. The positions follow them, because a coordinator deletes those of unknown topics.
func split(s state.Snapshot) (parts []state.Restoration) {
	r, size := state.Restoration{Snapshot: s}, 0
	r.Topics, r.Groups = nil, map[string]map[string]string{}
	reserve := func(bytes int) {
		if size += bytes; size > maxPartBytes {
			parts, size = append(parts, r), bytes
			r = state.Restoration{Earlier: r.Earlier + len(r.Topics), Snapshot: state.Snapshot{Groups: map[string]map[string]string{}}}
		}
	}
	for name, configs := range s.Groups {
		reserve(len(name)*len(configs) + sizeOf(configs)) // each record has the name
		r.Groups[name] = configs
	}
	var positions []state.SavedTopic
	for _, t := range s.Topics {
		if meta.IsInternal(t.Name) {
			positions = append(positions, t)
			continue
		}
		reserve(len(t.Name) + sizeOf(t.Overrides) + len(t.Partitions)*compressedPointerBytes)
		r.Topics = append(r.Topics, t)
	}
	r.Topics = append(positions, r.Topics...)
	return append(parts, r)
}

// searchTime bounds the search of older backups for an earlier topic with the same name.
const searchTime = 20 * time.Second

// choose returns the newest backup that fits a command and has its topic. Unless the command names a backup or a time, it refuses a
// name that two topics have had: clients often create a topic again just after it was deleted by mistake.
func (s *Service) choose(ctx context.Context, c tiers.Command) (chosen string, _ *state.Snapshot, _ error) {
	names, err := s.candidates(ctx, c)
	if err != nil {
		return "", nil, err
	}
	var id string // of the topic in the chosen backup, which is read again so that only one is in memory
	var offsets int64
	deadline := time.Now().Add(searchTime)
	for _, name := range names {
		snapshot, err := s.readChosen(ctx, name)
		if chosen != "" && (err != nil || time.Now().After(deadline)) {
			break
		}
		if err != nil || c.Topic == "" {
			return name, snapshot, err
		}
		switch i := slices.IndexFunc(snapshot.Topics, func(t state.SavedTopic) bool { return t.Name == c.Topic }); {
		case i < 0:
		case c.Number != 0 || c.UntilMs != 0 || len(names) == 1:
			return name, snapshot, nil
		case chosen == "":
			chosen, id, offsets = name, snapshot.Topics[i].ID, offsetsOf(snapshot.Topics[i])
		case snapshot.Topics[i].ID != id:
			return "", nil, refuse(kerr.InvalidRequest, "two topics have had the name %s: backup %d has the later one with %d offsets, and "+
				"backup %d an earlier one with %d; choose with --number",
				c.Topic, Describe(chosen).Number, offsets, Describe(name).Number, offsetsOf(snapshot.Topics[i]))
		}
	}
	if chosen == "" {
		return "", nil, refuse(kerr.ResourceNotFound, "no backup of %s that fits has a topic %.249s; --cluster chooses another cluster", clusterOf(names[0]), c.Topic)
	}
	c.Selection = tiers.Selection{Cluster: clusterOf(chosen), Number: Describe(chosen).Number}
	return s.choose(ctx, c)
}

func offsetsOf(t state.SavedTopic) (n int64) {
	for _, p := range t.Partitions {
		n += max(p.End, p.TailEnd) - p.Start
	}
	return n
}

// readChosen is read with errors for an operator.
func (s *Service) readChosen(ctx context.Context, name string) (*state.Snapshot, error) {
	snapshot, err := s.read(ctx, name)
	if err == errUntrusted {
		return nil, refuse(kerr.PolicyViolation, "backup %d is refused: %v; otherwise delete %s", Describe(name).Number, err, name)
	}
	if errors.Is(err, format.ErrNoKey) {
		return nil, refuse(kerr.InvalidConfig, "backup %d is encrypted with the key %s, which remote.storage.key.file lacks", Describe(name).Number, format.KeyOf(name))
	}
	if err != nil {
		return nil, fmt.Errorf("backup %d cannot be read: %w; choose another with --number", Describe(name).Number, err)
	}
	return snapshot, nil
}

func isView(t state.SavedTopic) bool { return len(t.Partitions) == 0 }

// adapt turns the content of a backup into what must be created.
func (p *plan) adapt(s *state.Snapshot) error {
	var schemasID string
	if i := slices.IndexFunc(s.Topics, isSchemas); i >= 0 {
		schemasID = s.Topics[i].ID
	}
	if p.Topic != "" {
		t := s.Topics[slices.IndexFunc(s.Topics, func(t state.SavedTopic) bool { return t.Name == p.Topic })]
		t.Name, t.ID = cmp.Or(p.As, t.Name), ""
		*s = state.Snapshot{Topics: []state.SavedTopic{t}, Groups: p.groupsOfQueue(s, t)}
		if meta.IsInternal(t.Name) {
			return refuse(kerr.InvalidRequest, "an internal topic can be restored alone only under another name; use --as")
		}
	} else if p.As != "" {
		return refuse(kerr.InvalidRequest, "only a single topic can be given another name")
	}
	s.Topics = slices.DeleteFunc(s.Topics, func(t state.SavedTopic) bool {
		if t.Name == meta.AuditLog {
			p.warn("the audit log is left out; restore it with --topic %s --as NAME", meta.AuditLog)
		}
		return t.Name == meta.AuditLog || excludes(p.Command, t.Name)
	})
	if p.predatesKey {
		p.warn("%s; its users, ACLs, quotas, views and configs of groups are left out", predatesKeyWarning)
		showsOthers := func(t state.SavedTopic) bool { return t.Overrides[config.ViewSource] != "" }
		if p.Topic != "" && slices.ContainsFunc(s.Topics, showsOthers) {
			return refuse(kerr.PolicyViolation, "%s; create the view again instead", predatesKeyWarning)
		}
		*s = state.Snapshot{Topics: slices.DeleteFunc(s.Topics, showsOthers)}
	}
	if p.Topic == "" {
		p.dropViewsWithoutSource(s)
	}
	p.adaptGroups(s)
	slices.SortStableFunc(s.Topics, func(a, b state.SavedTopic) int { return min(len(b.Partitions), 1) - min(len(a.Partitions), 1) })
	for i := range s.Topics {
		if err := p.adaptTopic(&s.Topics[i]); err != nil {
			return err
		}
	}
	if schemasID != "" && p.Topic != meta.Schemas && !slices.ContainsFunc(s.Topics, isSchemas) {
		p.checkSchemas(schemasID)
	}
	p.describeOthers(s)
	return nil
}

func excludes(c tiers.Command, topic string) bool {
	return slices.ContainsFunc(c.Exclude, func(pattern string) bool { matches, _ := path.Match(pattern, topic); return matches })
}

func isSchemas(t state.SavedTopic) bool { return t.Name == meta.Schemas }

// checkSchemas is for a restore that leaves out the backup's topic of schemas, which has the given ID.
func (p *plan) checkSchemas(id string) {
	switch local := p.im.Topic(meta.Schemas); {
	case local == nil:
		p.warn("the backup's schemas are left out, so records with a schema ID can be neither decoded nor filtered; "+
			"restore the schemas with --topic %s before you read the records or register a schema", meta.Schemas)
	case local.ID.String() != id:
		p.warn("the backup's schemas are left out, and this cluster has another topic %s; unless that is a copy of the backup's, "+
			"consumers and filters will decode records with the wrong schemas, because the same IDs mean other schemas here", meta.Schemas)
	}
}

// groupsOfQueue returns the configs of the groups that a topic waits for. Deleting a queue deletes those too.
func (p *plan) groupsOfQueue(s *state.Snapshot, t state.SavedTopic) map[string]map[string]string {
	groups := map[string]map[string]string{}
	cfg, err := p.im.Config.ResolveTopic(t.Overrides)
	if err != nil || len(cfg.ConsumedGroups) == 0 {
		return groups
	}
	p.warn("the positions of groups are not restored with a single topic, so jobs that were finished but not yet deleted are delivered again")
	for _, name := range cfg.ConsumedGroups {
		if s.Groups[name] != nil && p.im.Overrides(meta.Resource{Type: meta.GroupResource, Name: name}) == nil {
			groups[name] = s.Groups[name]
		}
		if letters := groups[name]["errors.deadletterqueue.topic.name"]; letters != "" && p.im.Topic(letters) == nil {
			p.warn("the group %.249s has its configs again, but its dead-letter topic is missing; restore that with --topic %s", name, letters)
		}
	}
	return groups
}

// dropViewsWithoutSource leaves out the views whose source is excluded, or was deleted during the backup.
func (p *plan) dropViewsWithoutSource(s *state.Snapshot) {
	stored := map[string]bool{}
	for _, t := range s.Topics {
		stored[t.Name] = !isView(t)
	}
	s.Topics = slices.DeleteFunc(s.Topics, func(t state.SavedTopic) bool {
		orphan := isView(t) && !stored[strings.TrimSpace(t.Overrides[config.ViewSource])]
		if orphan {
			p.warn("the view %s is left out, because its source is", t.Name)
		}
		return orphan
	})
}

// adaptGroups leaves out the configs that are beyond this cluster's limits.
func (p *plan) adaptGroups(s *state.Snapshot) {
	for name, configs := range s.Groups {
		err := p.im.Config.ValidateGroup(configs)
		if err == nil {
			continue
		}
		p.warn("the group %.249s is restored without some of its configs: %.500s", name, err)
		maps.DeleteFunc(configs, func(key, value string) bool { return p.im.Config.ValidateGroup(map[string]string{key: value}) != nil })
		if p.im.Config.ValidateGroup(configs) != nil {
			delete(s.Groups, name)
		}
	}
}

func (p *plan) adaptTopic(t *state.SavedTopic) error {
	t.Replicas = cmp.Or(p.Replicas, t.Replicas)
	switch exists := p.im.Topic(t.Name) != nil; {
	case exists && p.Topic != "":
		return refuse(kerr.TopicAlreadyExists, "the topic %s exists, and a restore never overwrites; choose another name with --as", t.Name)
	case state.Replaceable(p.im, *t, 0):
	case exists && meta.IsInternal(t.Name):
		return refuse(kerr.TopicAlreadyExists, "the topic %s may have positions in this cluster's topics, and a restore never overwrites; "+
			"restore single topics with --topic, or use a new cluster without topics", t.Name)
	case exists:
		return refuse(kerr.TopicAlreadyExists, "the topic %s exists, and a restore never overwrites; restore single topics with --topic, or "+
			"start the cluster with empty log dirs and keep its clients away until the restore is done", t.Name)
	}
	if int(t.Replicas) > len(p.im.Brokers) && !isView(*t) {
		return refuse(kerr.InvalidReplicationFactor, "%s needs %d brokers, but the cluster has %d; start the others, or use --replicas", t.Name, t.Replicas, len(p.im.Brokers))
	}
	if !isView(*t) {
		p.adaptConfigs(t)
	}
	if err := p.im.CheckBatchSize(config.TopicMaxMessageBytes, t.Overrides[config.TopicMaxMessageBytes]); err != nil {
		p.warn("in the topic %s, %v", t.Name, err)
	}
	restored := tiers.RestoredTopic{Name: t.Name, Partitions: len(t.Partitions), Offsets: offsetsOf(*t)}
	for _, x := range t.Partitions {
		if key := cmp.Or(x.Key, format.KeyOf(x.Manifest)); x.Manifest != "" && !p.keys.Has(key) {
			return refuse(kerr.InvalidConfig, "the records of %s need the key %s, which remote.storage.key.file lacks", t.Name, key)
		}
		restored.Bytes, restored.Tiered = restored.Bytes+x.Bytes, restored.Tiered || x.Serves
	}
	p.outcome.Topics = append(p.outcome.Topics, restored)
	return nil
}

// adaptConfigs gives a topic the values that it had, also where this cluster has other defaults. Those could delete its records.
func (p *plan) adaptConfigs(t *state.SavedTopic) {
	next := map[string]string{}
	maps.Copy(next, t.Overrides)
	if next[config.CopiedByConfig] != "" || next[config.ReadOnlyBy] != "" {
		p.warn("%s belonged to a mirror, and is restored as a writable topic of its own", t.Name)
	}
	for _, key := range []string{config.CopiedByConfig, config.CopyEndingConfig, config.ReadOnlyBy, config.LeaderThrottledReplicas,
		config.FollowerThrottledReplicas} {
		delete(next, key)
	}
	t.Overrides = next
	if meta.IsInternal(t.Name) {
		return
	}
	for _, e := range config.TopicEntries(p.im.Config, next) {
		was, inherited := t.Inherited[e.Name]
		if !inherited {
			was = p.im.Config.Table().TopicOption(e.Name).Default
		}
		_, set := next[e.Name]
		differs := !set && e.Value != nil && *e.Value != was
		if differs && e.Name != "min.insync.replicas" &&
			(e.Name != config.RemoteStorageEnable || was == "true" && slices.ContainsFunc(t.Partitions, func(x state.Pointer) bool { return x.Serves })) {
			next[e.Name] = was
		}
	}
	maps.Copy(next, p.Configs)
	if config.ValidateTopic(p.im.Config, next) != nil { // a local retention that was inherited may exceed the topic's retention
		maps.DeleteFunc(next, func(key, _ string) bool { return strings.HasPrefix(key, "local.retention.") && p.Configs[key] == "" })
	}
	serves := slices.ContainsFunc(t.Partitions, func(x state.Pointer) bool { return x.Serves && x.HasRecords() })
	if cfg, err := p.im.Config.ResolveTopic(next); err == nil && serves && !cfg.RemoteStorage && tierconfig.Of(cfg).DeleteOnDisable {
		p.warn("%s has tiered records, and is restored without remote.log.delete.on.disable, which would delete them", t.Name)
		next["remote.log.delete.on.disable"] = "false"
	}
	t.Inherited = nil
}

func (p *plan) describeOthers(s *state.Snapshot) {
	var kept, configs []string
	users := map[string]bool{}
	for _, u := range s.Users {
		if !users[u.Name] && state.HasUser(p.im, u.Name) {
			kept = append(kept, u.Name)
		}
		users[u.Name] = true
	}
	p.outcome.Users, p.outcome.ACLs = len(users)-len(kept), len(s.ACLs)
	if len(kept) > 0 {
		p.warn("these users exist here, and keep their passwords: %.500s", strings.Join(kept, ", "))
	}
	if len(s.ACLs) > 0 && !p.im.Config.Authorization.Enabled {
		p.warn("the backup has ACLs, but this cluster enforces none, so every client may read the topics; set authorizer.class.name")
	}
	for _, key := range slices.Sorted(maps.Keys(s.BrokerConfigs)) {
		if value, _, _ := p.im.Config.Value(key); value != s.BrokerConfigs[key] {
			configs = append(configs, key+"="+s.BrokerConfigs[key])
		}
	}
	if len(configs) > 0 {
		p.warn("these cluster-wide configs are not restored, though the topics keep their values; set those that you need: %.2000s", strings.Join(configs, ", "))
	}
}
