package definitions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/admin"
	"millrace/tools/client/configtable"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
	"millrace/tools/client/tiering"
)

var known = configtable.All()

const (
	// countTimeout bounds the counting of one topic's records, and surveyTimeout that of all topics. Their number is unknown after that.
	countTimeout, surveyTimeout = 5 * time.Second, 30 * time.Second
	// maxListedLosses bounds the topics that one change of the cluster's defaults names.
	maxListedLosses = 10

	ttlConfig             = "message.ttl.ms"
	minInSyncConfig       = "min.insync.replicas"
	backupRetentionConfig = "backup.retention.ms"
)

// Loss is what a change of configs can cost. Package config decides which changes can cost anything.
type Loss struct {
	Text string
	Now  bool // stored data is at risk now, or that could not be ruled out
}

// AtRisk reports whether a loss concerns stored data. The user must then confirm the change.
func AtRisk(losses []Loss) bool {
	return slices.ContainsFunc(losses, func(l Loss) bool { return l.Now })
}

// Texts returns the text of each loss.
func Texts(losses []Loss) (all []string) {
	for _, l := range losses {
		all = append(all, l.Text)
	}
	return all
}

// Losses returns what alterations can cost, as a plan would show it. It leaves a group's filter to queues.FilterApproval. If a single
// alteration has losses, it is also validated, so that a refusal comes before a question. queues.Alter validates its own.
func Losses(ctx context.Context, client *kgo.Client, manage *admin.Client, alterations ...admin.Alteration) (losses []Loss, err error) {
	s := newState(ctx, client, manage)
	if deadline, ok := ctx.Deadline(); ok { // the caller needs time to report a number that is unknown
		var cancel context.CancelFunc
		s.ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*3/4)
		defer cancel()
	}
	for _, a := range alterations {
		switch scope := a.Scope; {
		case len(a.Changes) == 0 || scope.ClientMetrics != "":
		case scope.Topic != "":
			if err := cmp.Or(s.readTopics([]string{scope.Topic}), s.denial()); err != nil {
				return nil, err
			}
			losses = append(losses, s.topicLosses(scope.Topic, a.Changes)...)
		case scope.Group != "":
			if err := cmp.Or(s.readGroups([]string{scope.Group}), s.denial()); err != nil {
				return nil, err
			}
			losses = append(losses, s.groupLosses(scope.Group, a.Changes)...)
		default:
			found, _ := s.brokerLosses(scope, a.Changes)
			losses = append(losses, found...)
		}
	}
	if len(losses) > 0 && len(alterations) == 1 {
		err = manage.AlterScopes(ctx, true, alterations...)
	}
	return losses, err
}

// readDefaults returns the configs of one broker, or nil if they cannot be read.
func (s *state) readDefaults(scope admin.Scope) config.Described {
	ctx, cancel := context.WithTimeout(s.ctx, countTimeout)
	defer cancel()
	all, err := s.manage.Configs(ctx, scope)
	if err != nil {
		return nil
	}
	d := config.Described{config.StaticBroker: {}, config.DynamicDefaultBroker: {}, config.DynamicBroker: {}}
	for _, c := range all {
		for _, synonym := range c.Synonyms {
			if layer := d[config.Source(synonym.Source)]; layer != nil && synonym.Value != nil {
				layer[synonym.Name] = *synonym.Value
			}
		}
	}
	return d
}

func altered(own map[string]string, changes []admin.ConfigChange) map[string]string {
	next := map[string]string{}
	maps.Copy(next, own)
	for _, c := range changes {
		delete(next, c.Name)
		if c.Value != nil {
			next[c.Name] = *c.Value
		}
	}
	return next
}

// values returns the effective values of a topic or a group before and after some changes.
func (s *state) values(scope admin.Scope, c stored, changes []admin.ConfigChange) (old, next config.Values) {
	resolve, own := known.TopicValues, altered(c.own, changes)
	if scope.Group != "" {
		resolve = known.GroupValues
	}
	if s.defaults == nil {
		s.defaults = new(s.readDefaults(admin.Scope{}))
	}
	old, next = resolve(*s.defaults, c.own), resolve(*s.defaults, own)
	described := config.Parsed(c.effective, scope.Option)
	for name, value := range described {
		_, had := c.own[name]
		_, has := own[name]
		if o := scope.Option(name); *s.defaults != nil || o == nil || len(o.Synonyms) == 0 {
			continue
		}
		// Without the broker's configs, only the values that are in effect now are known.
		switch {
		case has:
		case had || fmt.Sprint(old[name]) != fmt.Sprint(next[name]), name == "cleanup.policy" && queueconfig.UsesFeatures(c.own) &&
			!queueconfig.UsesFeatures(own):
			next[name] = nil
		default:
			next[name] = value
		}
		old[name] = value
	}
	for _, change := range changes {
		if _, known := next[change.Name]; !known {
			next[change.Name] = nil
		}
	}
	return old, next
}

func laterLoss(scope admin.Scope, r config.RiskyChange) Loss {
	return Loss{fmt.Sprintf("with %s, %s", r.Setting(scope.Option(r.Name)), cmp.Or(r.Later, "data may be lost")), r.Endangers || r.Later == ""}
}

// groupLosses is empty for a group that has neither configs nor state.
func (s *state) groupLosses(name string, changes []admin.ConfigChange) (losses []Loss) {
	scope := admin.Scope{Group: name}
	for _, r := range known.GroupRisks(s.values(scope, s.groups[name], changes)) {
		if r.Name != config.ShareFilter {
			losses = append(losses, laterLoss(scope, r))
		}
	}
	if len(losses) > 0 && len(s.groups[name].own) == 0 {
		ctx, cancel := context.WithTimeout(s.ctx, countTimeout)
		defer cancel()
		if all, err := kadm.NewClient(s.client).ListGroups(ctx); err == nil && all[name].Group == "" {
			return nil
		}
	}
	return losses
}

// topicLosses is empty for a topic that does not exist.
func (s *state) topicLosses(name string, changes []admin.ConfigChange) []Loss {
	if s.topics[name] == nil {
		return nil
	}
	old, next := s.values(admin.Scope{Topic: name}, s.topics[name].stored, changes)
	return s.recordLosses(name, old, next)
}

func (s *state) recordLosses(name string, old, next config.Values) (losses []Loss) {
	risks := known.TopicRisks(old, next)
	var total display.Optional
	if slices.ContainsFunc(risks, func(r config.RiskyChange) bool { return r.Later == "" || r.Endangers }) {
		total = s.count(name, records.Latest)
	}
	for _, r := range risks {
		if r.Later != "" {
			l := laterLoss(admin.Scope{Topic: name}, r)
			losses = append(losses, Loss{l.Text, l.Now && total != 0})
		} else if total != 0 {
			losses = append(losses, s.describeLoss(name, r, old, total))
		}
	}
	return losses
}

func (s *state) describeLoss(name string, r config.RiskyChange, old config.Values, total display.Optional) Loss {
	setting, all := r.Setting(known.TopicOption(r.Name)), recordsText(total)+" of "+name
	others := func(dropped display.Optional) string {
		if total != display.None && dropped >= total {
			return ""
		}
		return ", and the others sooner"
	}
	switch limit, known := r.Next.(int64); {
	case known && r.Name == "retention.ms":
		switch n := s.count(name, max(time.Now().UnixMilli()-limit, 0)); {
		case n == 0:
			return Loss{fmt.Sprintf("%s drops 0 of the %s now, but all of them sooner", setting, all), false}
		case n > 0: // only whole segments are deleted
			return Loss{fmt.Sprintf("%s drops up to %d of the %s now%s", setting, n, all, others(n)), true}
		}
	case known && r.Name == ttlConfig:
		// The count ends at the first record that is young enough. Older ones can follow it if the producers set the timestamps.
		n := s.count(name, max(time.Now().UnixMilli()-limit, 0))
		return Loss{fmt.Sprintf("%s drops at least %d of the %s now%s", setting, max(n, 0), all, others(n)),
			n != 0 || old["message.timestamp.type"] != "LogAppendTime"}
	case known && r.Name == "retention.bytes" && old[config.RemoteStorageEnable] == false:
		if excess, err := s.excess(name, limit); err == nil {
			return Loss{fmt.Sprintf("%s drops up to %s of the %s now, and the others sooner", setting, display.Size(excess), all), excess > 0}
		}
	case r.Name == config.ViewSource || r.Name == config.ViewFilter:
		return Loss{fmt.Sprintf("%s changes which of the %s its readers get", setting, all), true}
	}
	return Loss{fmt.Sprintf("%s may drop any of the %s", setting, all), true}
}

// brokerLosses says what changes of the configs of all brokers, or of one, do. It also returns the configs after the changes, or nil. A
// topic counts even if a file gives it a value of its own, because it gets that value later.
func (s *state) brokerLosses(scope admin.Scope, changes []admin.ConfigChange) (losses []Loss, next config.Described) {
	old, source := s.readDefaults(scope), config.DynamicBroker
	if scope.Broker == "" {
		source = config.DynamicDefaultBroker
		delete(old, config.DynamicBroker) // other brokers may not have these
	}
	next = config.Described{}
	maps.Copy(next, old)
	next[source] = altered(old[source], changes)
	before, after := config.Values{}, config.Values{}
	topicBefore, topicAfter := known.TopicValues(old, nil), known.TopicValues(next, nil)
	for _, c := range changes {
		before[c.Name], after[c.Name] = known.BrokerValue(old, c.Name), known.BrokerValue(next, c.Name)
		for name := range topicAfter {
			if old == nil && known.TopicOption(name).Inherits(c.Name) {
				topicBefore[name] = nil
			}
		}
	}
	if old == nil {
		before, next = nil, nil
	}
	for _, r := range known.BrokerRisks(before, after) {
		l := laterLoss(scope, r)
		losses = append(losses, Loss{l.Text, l.Now && (r.Name != backupRetentionConfig || s.mayHaveBackups())})
	}
	uncompacted := map[string]string{"cleanup.policy": "delete"} // only such a topic inherits tiering
	risks := append(known.DefaultRisks(topicBefore, topicAfter),
		known.DefaultRisks(known.TopicValues(old, uncompacted), known.TopicValues(next, uncompacted))...)
	if len(risks) == 0 {
		return losses, next
	}
	for _, r := range known.TopicRisks(topicBefore, topicAfter) {
		if r.Later != "" { // this also concerns the topics that are yet to be created
			losses = append(losses, Loss{Text: laterLoss(admin.Scope{Topic: "*"}, r).Text})
		}
	}
	ctx, cancel := context.WithTimeout(s.ctx, surveyTimeout)
	defer cancel()
	all := newState(ctx, s.client, s.manage) // the other steps must see only the topics that they have asked for
	if err := cmp.Or(all.readAll(), all.denial()); err != nil || old == nil {
		now := slices.ContainsFunc(risks, func(r config.RiskyChange) bool { return r.Later == "" || r.Endangers })
		return append(losses, Loss{"the new default of " + risks[0].Name + " may lose records of topics that could not be checked", now}), next
	}
	return all.inheritedLosses(losses, old, next), next
}

func (s *state) mayHaveBackups() bool {
	ctx, cancel := context.WithTimeout(s.ctx, countTimeout)
	defer cancel()
	status, err := tiering.Status(ctx, s.client, tiers.Query{})
	return err != nil || len(status.Backups) > 0
}

// inheritedLosses adds what new defaults do to all topics of the state.
func (s *state) inheritedLosses(losses []Loss, old, next config.Described) []Loss {
	for _, name := range sorted(s.topics) {
		own := s.topics[name].own
		if own[config.ViewSource] != "" {
			continue
		}
		for _, l := range s.recordLosses(name, known.TopicValues(old, own), known.TopicValues(next, own)) {
			if len(losses) >= maxListedLosses && !slices.Contains(Texts(losses), l.Text) {
				l.Text = "further topics may lose records too"
			}
			i := slices.Index(Texts(losses), l.Text)
			if i < 0 {
				i, losses = len(losses), append(losses, l)
			}
			losses[i].Now = losses[i].Now || l.Now
			if i >= maxListedLosses && l.Now {
				return losses
			}
		}
	}
	return losses
}

// count returns the number of offsets of a topic before a timestamp or records.Latest, or display.None.
func (s *state) count(name string, before int64) display.Optional {
	ctx, cancel := context.WithTimeout(s.ctx, countTimeout)
	defer cancel()
	q := records.OffsetQuery{Topic: name}
	for i := range s.topics[name].partitions {
		q.Partitions = append(q.Partitions, int32(i))
	}
	r, err := records.ListRange(ctx, s.client, q)
	ends := r.Ends
	if err == nil && before != records.Latest {
		ends, err = records.ListOffsets(ctx, s.client, q, before)
	}
	if err != nil {
		return display.None
	}
	var n int64
	for partition, start := range r.Starts {
		if ends[partition] < 0 { // all records are older
			ends[partition] = r.Ends[partition]
		}
		n += max(ends[partition]-start, 0)
	}
	return display.Optional(n)
}

// excess returns the bytes by which the partitions of a topic exceed a limit.
func (s *state) excess(name string, limit int64) (bytes int64, err error) {
	ctx, cancel := context.WithTimeout(s.ctx, countTimeout)
	defer cancel()
	var set kadm.TopicsSet
	for i := range s.topics[name].partitions {
		set.Add(name, int32(i))
	}
	sizes, err := s.manage.Sizes(ctx, set)
	if err == nil && int64(len(sizes[name])) < s.topics[name].partitions {
		err = fmt.Errorf("a partition of %s has no size", name)
	}
	for _, size := range sizes[name] {
		bytes += max(size-limit, 0)
	}
	return bytes, err
}

func recordsText(n display.Optional) string { return queues.Quantity(n, "record") }
