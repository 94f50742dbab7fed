package group

import (
	"context"
	"errors"
	"slices"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/config/pattern"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
)

// regexes holds the regular expressions to which the members of a consumer group subscribe. To resolve an expression is to
// find the topics that match it.
//
// Resolving can take seconds, so it runs on a goroutine of its own and without the shard's lock. A group has at most one
// such goroutine. A heartbeat starts it, so an idle group costs nothing.
type regexes struct {
	byText    map[string]*regex
	resolving bool // the goroutine is running

	// These fields decide when the next resolution is due; see refreshRegexes.
	resolvedAt       time.Duration // when the last resolution began, on the clock of the service's timers
	topicChangesSeen uint64        // the service's count of topic creations and deletions at that time
	upToDate         bool          // false after a load, a new expression or a failed resolution, until a resolution begins
}

// regex is the state of one regular expression.
type regex struct {
	subscribers int      // the number of members that subscribe to it
	resolved    bool     // whether topics holds the result of a resolution, which is also stored in a record
	topics      []string // the matching topics, sorted; the group watches them, so a change to one raises the group epoch
}

// minResolveInterval bounds how often new topics make a group match its regular expressions again.
const minResolveInterval = time.Second

// TopicsCreated tells the service that Options.Image has new topics, which regular expressions may match.
func (s *Service) TopicsCreated() { s.topicCreationCount.Add(1) }

// checkRegex refuses a regular expression that has invalid syntax or exceeds the limits of package pattern.
func checkRegex(text string) *refusal {
	if err := pattern.Check(text); err != nil {
		return refuse(kerr.InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %v.", coordinator.TruncateForLog(text), err)
	}
	return nil
}

// topics returns the topics that match a regular expression, as far as they are known.
func (rs *regexes) topics(text string) []string {
	if r := rs.byText[text]; r != nil {
		return r.topics
	}
	return nil
}

// ensure returns the state of a regular expression. It adds an unknown expression, which makes a resolution due.
func (rs *regexes) ensure(text string) *regex {
	if rs.byText == nil {
		rs.byText = map[string]*regex{}
	}
	if rs.byText[text] == nil {
		rs.byText[text] = &regex{}
		rs.upToDate = false
	}
	return rs.byText[text]
}

// adjustSubscribers adds delta, which may be negative, to the number of members that subscribe to a regular expression. It
// drops an expression that has no subscribers left, and queues the tombstone of its record.
func (g *consumerGroup) adjustSubscribers(text string, delta int) {
	r := g.regexes.ensure(text)
	r.subscribers += delta
	if r.subscribers > 0 {
		return
	}
	// While the shard loads its log, the records of other members with this expression may follow, so its topics are kept.
	// After the load, the method resume drops the expression if it still has no subscribers.
	if loading := g.sh.State() != coordinator.Active; loading && r.resolved {
		return
	}
	if r.resolved {
		g.write(g.record(regexPart, text, nil)) // the tombstone
	}
	g.watch(r.topics, -1) // stop watching them
	delete(g.regexes.byText, text)
}

// retention keeps the group and its offsets from expiring while a regular expression is not resolved. Offsets of subscribed
// topics must not expire, and such an expression may match any topic.
func (g *consumerGroup) retention() (fromMs int64, expires bool) {
	for _, r := range g.regexes.byText {
		if !r.resolved {
			return -1, false
		}
	}
	return g.heartbeatGroup.retention()
}

// setMatches makes topics the result of r, and has the group watch them in place of the previous result.
func (g *consumerGroup) setMatches(r *regex, topics []string) {
	g.watch(topics, 1)
	g.watch(r.topics, -1)
	r.topics, r.resolved = topics, true
}

// refreshRegexes starts a resolution if an expression is new, topics were created or deleted, or
// group.consumer.regex.refresh.interval.ms has passed. As in Kafka, the expressions of all members match only the topics
// that client, the sender of the heartbeat, may describe.
func (g *consumerGroup) refreshRegexes(client server.Client) {
	rs, s := &g.regexes, g.sh.svc
	if len(rs.byText) == 0 || rs.resolving {
		return
	}
	// The counters are read before the metadata image, so that the image includes every change that they count.
	changes := s.topicCreationCount.Load() + s.topicDeletionCount.Load()
	im, now := g.image(), s.Timers().Now()
	age := now - rs.resolvedAt
	intervalPassed := age >= im.Config.Groups.RegexRefreshInterval
	dueForTopics := changes != rs.topicChangesSeen && age >= minResolveInterval
	due := !rs.upToDate || intervalPassed || dueForTopics
	if !due {
		return
	}

	// Start a resolution. The goroutine works on a map of its own, and takes the lock only to apply the result.
	rs.resolving = true
	rs.upToDate = true
	rs.resolvedAt = now
	rs.topicChangesSeen = changes
	matches := make(map[string][]string, len(rs.byText))
	for text, r := range rs.byText {
		matches[text] = r.topics // the previous result, which matchAll replaces
	}
	s.spawn(func() {
		err := s.matchAll(client, im, matches)
		g.sh.Lock()
		defer g.sh.Unlock()
		rs.resolving = false
		switch {
		case err != nil: // the next heartbeat starts again
			rs.upToDate = false
		case !g.dead && g.membership == g: // the group was neither dropped nor converted to another protocol meanwhile
			g.applyMatches(im, matches)
		}
	})
}

// matchAll updates matches, which maps each regular expression to its topics, by resolving the expressions. Topics that the
// client may not describe are left out. matchAll fails if the client has gone or the service is closed.
//
// An expression that exceeds a limit of package pattern keeps its previous topics, because it may have been accepted before
// the limit existed, or when there were fewer topics.
func (s *Service) matchAll(client server.Client, im *meta.Image, matches map[string][]string) error {
	ctx, cancel := context.WithCancel(client.Context())
	defer cancel()
	stop := context.AfterFunc(s.lifetime, cancel) // s.lifetime ends when the service is closed, which then cancels ctx too
	defer stop()
	for text := range matches {
		names, err := matchTopics(ctx, client.User(), im, text)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.As(err, new(pattern.LimitError)):
			pattern.LogRefusal(s.log, client.User(), err)
			names = slices.Clone(matches[text]) // keep the previous topics
		case err != nil: // checkRegex refuses an invalid expression, so this one was loaded from a record that Kafka wrote
			s.log.Warn("a subscribed regular expression is invalid and matches no topic", "regex", coordinator.TruncateForLog(text), "err", err)
		}
		forbidden := func(topic string) bool { return s.opts.MayMatch != nil && !s.opts.MayMatch(client, topic) }
		matches[text] = slices.DeleteFunc(names, forbidden)
	}
	return nil
}

// matchTopics returns the sorted names of the topics that match a regular expression as a whole.
func matchTopics(ctx context.Context, user fair.User, im *meta.Image, text string) (names []string, err error) {
	search, err := pattern.Begin(ctx, user, text)
	if err != nil {
		return nil, err
	}
	for _, t := range im.Topics() {
		if search.Match(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names, search.End()
}

// applyMatches stores the result of a resolution that used the image im. It writes a record for each expression whose
// topics have changed, and raises the group epoch if the target assignment may change. It does nothing once the service
// is closed.
func (g *consumerGroup) applyMatches(im *meta.Image, matches map[string][]string) {
	if g.sh.svc.lifetime.Err() != nil {
		return
	}
	for text, topics := range matches {
		r := g.regexes.byText[text]
		if r == nil {
			continue // its last member has gone meanwhile
		}
		if r.resolved && slices.Equal(r.topics, topics) {
			continue
		}
		// The topics count against the memory limit of the user who owns the group.
		growth := regexMatchesBytes(topics, r.subscribers) - regexMatchesBytes(r.topics, r.subscribers)
		if !g.growAsOwner(growth) {
			continue // no memory is left; the next resolution tries again
		}
		// The group needs a new target assignment if an earlier result has changed, or if the first result has topics. An
		// empty first result matters only if a subscriber still has partitions from its previous expression.
		if r.resolved || len(topics) > 0 || g.hasTargetForRegex(text) {
			g.invalidate() // refreshEpoch below then raises the epoch
		}
		g.setMatches(r, topics)
		// The record has the topics, the version of the image, and the time of the resolution.
		value := appendArray(newValue(), topics, kbin.AppendCompactString)
		value = kbin.AppendInt64(kbin.AppendInt64(value, im.Version), g.sh.svc.opts.ClusterTime().UnixMilli())
		g.write(g.record(regexPart, text, append(value, noTags)))
		g.logInfo("resolved regular expression", "regex", coordinator.TruncateForLog(text), "topics", len(topics))
	}
	g.refreshEpoch(g.image())
	g.flush()
}

// hasTargetForRegex reports whether a subscriber of the regular expression has partitions in the target assignment. They may
// stem from the member's previous expression. The assignment must then be computed again, even if the new expression
// matches nothing.
func (g *consumerGroup) hasTargetForRegex(text string) bool {
	for _, m := range g.members {
		if m.regex == text && len(m.target) > 0 {
			return true
		}
	}
	return false
}

// replayRegex applies the stored record of a regular expression while the shard loads its log. The first heartbeat after the
// load resolves the expression again.
func (g *consumerGroup) replayRegex(text string, value []byte) error {
	r := g.regexes.ensure(text)
	if value == nil { // a tombstone: forget the topics, and the expression too if it has no members
		g.setMatches(r, nil)
		r.resolved = false
		g.adjustSubscribers(text, 0) // changes no count, but drops the expression if its count is 0
		return nil
	}
	return readValue(value, func(b *kbin.Reader) { g.setMatches(r, sortedSet(readArray(b, (*kbin.Reader).CompactString))) })
}
