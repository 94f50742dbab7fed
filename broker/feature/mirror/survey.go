package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
)

// notes collects the lines of a report.
type notes struct {
	Problems []mirrors.Note `json:"problems,omitempty"`
	Warnings []mirrors.Note `json:"warnings,omitempty"`
}

// maxNotes bounds each list.
const maxNotes = 1000

func addNotes(list []mirrors.Note, more ...mirrors.Note) []mirrors.Note {
	return append(list, more[:min(len(more), max(maxNotes-len(list), 0))]...)
}

func (n *notes) problem(topic, format string, args ...any) {
	n.Problems = addNotes(n.Problems, mirrors.Note{Topic: topic, Message: fmt.Sprintf(format, args...)})
}

func (n *notes) warn(topic, format string, args ...any) {
	n.Warnings = addNotes(n.Warnings, mirrors.Note{Topic: topic, Message: fmt.Sprintf(format, args...)})
}

func (n *notes) add(o notes) {
	n.Problems, n.Warnings = addNotes(n.Problems, o.Problems...), addNotes(n.Warnings, o.Warnings...)
}

// survey describes the topics of a source that a mirror selects.
type survey struct {
	notes
	metadata      *source.Metadata
	topics, views []link.SourceTopic // sorted by name; they lack those with a problem
	// The topics that have read.only=true on the source, and those that a mirror of the source writes.
	readOnly, copies map[string]bool
	tiered           map[string]bool
	// uncopied has the names and values of the safetyConfigs that each topic sets.
	uncopied map[string][][2]string
	// contested is set if another mirror's promotion has made one of the topics read-only.
	contested bool
	holder    string // the beginning of this mirror's entries in read.only.by
}

// surveySource describes the topics that both the link and only select. It leaves out those that were promoted.
func surveySource(ctx context.Context, src *source.Cluster, l link.Link, only mirrors.Filter, im *meta.Image) (*survey, error) {
	metadata, err := src.Metadata(ctx, nil)
	if err != nil {
		return nil, err
	}
	s := &survey{metadata: metadata, readOnly: map[string]bool{}, copies: map[string]bool{}, holder: holderOf(l, "")}
	s.tiered, s.uncopied = map[string]bool{}, map[string][][2]string{}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(metadata.Topics)) {
		t := metadata.Topics[name]
		own, known := l.Topic(im, name)
		switch {
		case t.Internal && own.Local(im) == nil || meta.IsInternal(name) || !only.Matches(name): // a copy that is under way continues
		case known && own.Phase != link.Copying:
			if im.Topic(name) == nil {
				s.warn(name, "the topic was promoted and then deleted here; only another mirror copies it again")
			}
		case !l.Settings.Topics.Matches(name) && own.Local(im) == nil:
		case t.Err != nil:
			s.problem(name, "the topic cannot be described: %v", t.Err)
		case t.Denies(kmsg.ACLOperationRead):
			s.problem(name, "the source denies reading the topic; allow the mirror's user Read on it, or exclude it")
		case len(t.Leaders) > 0:
			names = append(names, name)
		}
	}
	for _, name := range l.Settings.Topics.Literals() {
		if _, known := l.Topic(im, name); metadata.Topics[name] == nil && !known && only.Matches(name) {
			s.problem(name, "the source has no such topic, or does not let the mirror's user describe it")
		}
	}
	for chunk := range slices.Chunk(names, topicsPerRequest) {
		if err := s.describe(ctx, src, chunk, im); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// topicsPerRequest keeps a DescribeConfigs response below a megabyte.
const topicsPerRequest = 200

func (s *survey) describe(ctx context.Context, src *source.Cluster, names []string, im *meta.Image) error {
	req := source.NewDescribeConfigs(kmsg.ConfigResourceTypeTopic, names)
	var resp *kmsg.DescribeConfigsResponse
	var ids map[string]meta.ID // the request has only names, which may belong to other topics by now
	err := src.With(ctx, source.AnyBroker, func(conn *source.Conn) error {
		answer, err := conn.Do(ctx, req)
		if err == nil {
			resp = answer.(*kmsg.DescribeConfigsResponse)
			ids, err = conn.TopicIDs(ctx, names)
		}
		return err
	})
	if err != nil {
		return err
	}
	described := map[string]*kmsg.DescribeConfigsResponseResource{}
	for i := range resp.Resources {
		described[resp.Resources[i].ResourceName] = &resp.Resources[i]
	}
	defaults := map[string]string{}
	for _, e := range config.TopicEntries(im.Config, nil) {
		if e.Value != nil {
			defaults[e.Name] = *e.Value
		}
	}
	for _, name := range names {
		id, found := ids[name]
		switch r := described[name]; {
		case r == nil:
			s.problem(name, "the source has not described the topic's configs")
		case r.ErrorCode == kerr.TopicAuthorizationFailed.Code:
			s.problem(name, "the source denies access to the topic's configs; allow the mirror's user DescribeConfigs on it, or exclude it")
		case r.ErrorCode != 0:
			s.problem(name, "the topic's configs cannot be described: %v", source.CodeError(r.ErrorCode))
		case !tells(r, "cleanup.policy") || !tells(r, "retention.ms"): // this cluster's defaults could delete the records
			s.problem(name, "the source has not told the topic's cleanup.policy and retention.ms")
		case !found || !id.IsZero() && id != s.metadata.Topics[name].ID: // during an upgrade, this broker may be too old for IDs
			s.problem(name, "the topic was deleted or created again while its configs were read")
		default:
			s.addTopic(s.metadata.Topics[name], r.Configs, defaults, im.Config)
		}
	}
	return nil
}

func tells(r *kmsg.DescribeConfigsResponseResource, key string) bool {
	return slices.ContainsFunc(r.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return c.Name == key && c.Value != nil })
}

// keptValues are the configs that decide which records a topic accepts and keeps. The copy gets the source's value even if that
// is only the source's default.
var keptValues = []string{
	"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms",
	"max.message.bytes", "compression.type", "message.timestamp.type", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms",
}

// maxConfigBytes bounds the configs of one topic.
const maxConfigBytes = 64 << 10

func (s *survey) addTopic(t *source.Topic, entries []kmsg.DescribeConfigsResponseResourceConfig, defaults map[string]string, b *config.Broker) {
	copied := link.SourceTopic{Name: t.Name, ID: t.IDText(), Partitions: int32(len(t.Leaders)), Configs: map[string]string{}}
	var unknown []string
	size := 0
	for _, e := range entries {
		own := e.Source == kmsg.ConfigSourceDynamicTopicConfig
		switch {
		case e.Value == nil:
		case e.Name == config.ReadOnlyTopic && *e.Value == "true":
			s.readOnly[t.Name] = true
		case e.Name == config.ReadOnlyBy && *e.Value != "":
			for holder := range strings.SplitSeq(*e.Value, ",") {
				s.contested = s.contested || !strings.HasPrefix(holder, s.holder)
			}
		case e.Name == config.CopiedByConfig && *e.Value != "":
			s.copies[t.Name] = true
		case e.Name == "remote.storage.enable" && *e.Value == "true":
			s.tiered[t.Name] = true
			s.warn(t.Name, "the topic uses tiered storage; the copy does only if this cluster has log.remote.storage.enable, or you set remote.storage.enable")
		case own && slices.Contains(safetyConfigs, e.Name) && len(s.uncopied[t.Name]) < len(safetyConfigs):
			s.uncopied[t.Name] = append(s.uncopied[t.Name], [2]string{e.Name, source.Quote(*e.Value)})
		case own && (strings.HasPrefix(e.Name, "local.retention.") || strings.HasPrefix(e.Name, "remote.")):
			s.warn(t.Name, "%s is not copied, because each cluster has its own tiered storage", source.Quote(e.Name+"="+*e.Value))
		case link.IsLocalConfig(e.Name):
		case own && b.Table().TopicOption(e.Name) == nil:
			unknown = append(unknown, e.Name)
		case own || slices.Contains(keptValues, e.Name) && *e.Value != defaults[e.Name]:
			copied.Configs[e.Name] = strings.ToValidUTF8(*e.Value, "?")
			size += len(*e.Value)
		}
	}
	if len(unknown) > 0 {
		s.warn(t.Name, "these configs are not copied, because Millrace does not have them: %s", source.Quote(strings.Join(unknown, ", ")))
	}
	err := errors.New("they are too large")
	if size <= maxConfigBytes {
		err = s.dropInvalid(copied, b)
	}
	switch {
	case err != nil:
		s.problem(t.Name, "the topic's configs cannot be used here: %s", source.Quote(err.Error()))
	case strings.TrimSpace(copied.Configs[config.ViewSource]) != "":
		s.views = append(s.views, copied)
	default:
		delete(copied.Configs, config.ViewSource) // an empty one reserves the topic, which only the controller may do
		s.topics = append(s.topics, copied)
	}
}

// dropInvalid removes the configs whose values Millrace does not accept, unless the records depend on them.
func (s *survey) dropInvalid(t link.SourceTopic, b *config.Broker) error {
	if len(t.Configs) == 0 || config.ValidateTopic(b, t.Configs) == nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		if o := b.Table().TopicOption(key); slices.Contains(keptValues, key) || o != nil && o.Essential {
			continue
		}
		if err := config.ValidateTopic(b, map[string]string{key: t.Configs[key]}); err != nil {
			s.warn(t.Name, "%s is not copied: %s", key, source.Quote(err.Error()))
			delete(t.Configs, key)
		}
	}
	return config.ValidateTopic(b, t.Configs)
}

// compare notes the conflicts with local topics, and returns the topics that need a change.
func (s *survey) compare(l link.Link, im *meta.Image) (needed []link.SourceTopic) {
	for _, t := range s.topics {
		switch l.Needs(im, t) {
		case link.Conflicts:
			s.problem(t.Name, "a topic with this name already exists here, and is never overwritten; delete it, or exclude it from the mirror")
		case link.NeedsCreation, link.NeedsUpdate:
			needed = append(needed, t)
		}
	}
	return needed
}

// partitionsPerChange keeps a commit short.
const partitionsPerChange = 2000

// followTopics creates and updates the topics of a survey. It adds the refusals to the survey's problems.
func (s *Service) followTopics(ctx context.Context, l link.Link, found *survey) error {
	for needed := found.compare(l, s.Image()); len(needed) > 0; {
		n := 0
		for weight := 0; n < len(needed) && weight < partitionsPerChange; n++ {
			weight += int(needed[n].Partitions) + len(needed[n].Configs)
		}
		result, err := s.Change(ctx, l, link.Change{Topics: needed[:n]})
		if err != nil {
			return err
		}
		found.Problems = addNotes(found.Problems, result.Refused...)
		needed = needed[n:]
	}
	for i := 0; i < len(found.views) && l.Mode == link.Running; i++ {
		s.followView(l, found.views[i], &found.notes)
	}
	return nil
}

// followView creates a view once. Its source must belong to the mirror, because it would otherwise reveal a local topic.
func (s *Service) followView(l link.Link, view link.SourceTopic, n *notes) {
	im := s.Image()
	shown, _ := l.Topic(im, strings.TrimSpace(view.Configs[config.ViewSource]))
	switch local := im.Topic(view.Name); {
	case local != nil && maps.Equal(local.Overrides, view.Configs):
	case local != nil:
		n.problem(view.Name, "the source has a view with this name that differs from the topic here; delete that, or exclude it from the mirror")
	case shown.Local(im) == nil:
		n.warn(view.Name, "the view is not copied, because the topic that it shows is not")
	default:
		create := kmsg.CreateTopicsRequestTopic{Topic: view.Name, NumPartitions: -1, ReplicationFactor: -1}
		for key, value := range view.Configs {
			create.Configs = append(create.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
		}
		resp := s.Forward(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{create}})
		for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
			if t.ErrorCode != 0 && t.ErrorCode != kerr.TopicAlreadyExists.Code {
				n.problem(view.Name, "failed to create the view: %v", kerr.ErrorForCode(t.ErrorCode))
			}
		}
	}
}

// sameViews returns the source's views that exist here with the same configs.
func (s *survey) sameViews(im *meta.Image) map[string]bool {
	same := map[string]bool{}
	for _, view := range s.views {
		if local := im.Topic(view.Name); local != nil && maps.Equal(local.Overrides, view.Configs) {
			same[view.Name] = true
		}
	}
	return same
}

// selected returns the source's topics that a link's filter selects, sorted by name.
func selected(m *source.Metadata, l link.Link) (topics []*source.Topic) {
	for _, name := range slices.Sorted(maps.Keys(m.Topics)) {
		if t := m.Topics[name]; !t.Internal && !meta.IsInternal(name) && l.Settings.Topics.Matches(name) {
			topics = append(topics, t)
		}
	}
	return topics
}

// sourceTopics returns the source's metadata of those topics that it still has.
func sourceTopics(m *source.Metadata, topics []link.Topic) (found []*source.Topic) {
	for _, own := range topics {
		if t := m.Topics[own.Name]; t != nil && t.Err == nil && (own.SourceID == "" || own.SourceID == t.IDText()) {
			found = append(found, t)
		}
	}
	return found
}

func topicNames(topics []link.Topic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}
