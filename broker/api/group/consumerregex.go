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

// regexes holds the regular expressions to which the members of a consumer group subscribe.
//
// Matching one against all topics can take seconds, so it runs on a goroutine of its own and without the lock. A group
// has at most one such goroutine. A heartbeat starts it, so an idle group costs nothing.
type regexes struct {
	byText    map[string]*regex
	resolving bool
	// resolvedAt is when the last resolution began, on the clock of the timers. topicChanges counts the
	// creations and deletions of topics until then.
	resolvedAt   time.Duration
	topicChanges uint64
	upToDate     bool // a resolution has begun since the load and since the last new expression
}

type regex struct {
	members  int
	resolved bool
	topics   []string // sorted; the group watches them
}

// minResolveInterval bounds how often new topics make a group match its regular expressions again.
const minResolveInterval = time.Second

// TopicsCreated tells the service that Options.Image has new topics, which regular expressions may match.
func (s *Service) TopicsCreated() { s.creations.Add(1) }

// checkRegex checks the syntax and the limits.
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

// countRegex adds n to the members of a regular expression, and drops one that has no members left. During a load it
// keeps the topics, because the records of other members may follow.
func (g *consumerGroup) countRegex(text string, n int) {
	r := g.regexes.ensure(text)
	r.members += n
	if r.members > 0 {
		return
	}
	if loading := g.sh.State() != coordinator.Active; loading && r.resolved {
		return
	}
	if r.resolved {
		g.write(g.record(regexPart, text, nil))
	}
	g.watch(r.topics, -1)
	delete(g.regexes.byText, text)
}

// retention lets nothing expire while a regular expression is not resolved, because it may match any topic.
func (g *consumerGroup) retention() (fromMs int64, expires bool) {
	for _, r := range g.regexes.byText {
		if !r.resolved {
			return -1, false
		}
	}
	return g.heartbeatGroup.retention()
}

func (g *consumerGroup) setMatches(r *regex, topics []string) {
	g.watch(topics, 1)
	g.watch(r.topics, -1)
	r.topics, r.resolved = topics, true
}

// refreshRegexes starts a resolution if an expression is new, topics were created or deleted, or
// group.consumer.regex.refresh.interval.ms has passed. As in Kafka, the expressions of all members match only the topics
// that c, the sender of the heartbeat, may describe.
func (g *consumerGroup) refreshRegexes(c server.Client) {
	rs, s := &g.regexes, g.sh.svc
	if len(rs.byText) == 0 || rs.resolving {
		return
	}
	changes := s.creations.Load() + s.deletions.Load() // before the image, which then has all those changes
	im, now := g.image(), s.Timers().Now()
	age := now - rs.resolvedAt
	intervalPassed := age >= im.Config.Groups.RegexRefreshInterval
	dueForTopics := changes != rs.topicChanges && age >= minResolveInterval
	if rs.upToDate && !intervalPassed && !dueForTopics {
		return
	}
	rs.resolving = true
	rs.upToDate = true
	rs.resolvedAt = now
	rs.topicChanges = changes
	matches := make(map[string][]string, len(rs.byText))
	for text, r := range rs.byText {
		matches[text] = r.topics
	}
	s.spawn(func() {
		err := s.matchAll(c, im, matches)
		g.sh.Lock()
		defer g.sh.Unlock()
		rs.resolving = false
		switch {
		case err != nil: // the next heartbeat starts again
			rs.upToDate = false
		case !g.dead && g.membership == g:
			g.applyMatches(im, matches)
		}
	})
}

// matchAll replaces the topics of each regular expression in matches. An expression that exceeds a limit of package pattern
// keeps its previous topics, because it may have been accepted before the limit existed, or when there were fewer topics.
// matchAll fails if the client has gone or the service is closed.
func (s *Service) matchAll(c server.Client, im *meta.Image, matches map[string][]string) error {
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	defer context.AfterFunc(s.open, cancel)()
	for text := range matches {
		names, err := matchTopics(ctx, c.User(), im, text)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.As(err, new(pattern.LimitError)):
			pattern.LogRefusal(s.log, c.User(), err)
			names = slices.Clone(matches[text])
		case err != nil: // it comes from a record that Kafka wrote, because checkRegex refuses it
			s.log.Warn("a subscribed regular expression is invalid and matches no topic", "regex", coordinator.TruncateForLog(text), "err", err)
		}
		matches[text] = slices.DeleteFunc(names, func(topic string) bool { return s.opts.MayMatch != nil && !s.opts.MayMatch(c, topic) })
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

func (g *consumerGroup) applyMatches(im *meta.Image, matches map[string][]string) {
	if g.sh.svc.open.Err() != nil {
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
		if !g.growAsOwner(matchesBytes(topics, r.members) - matchesBytes(r.topics, r.members)) {
			continue // until the next resolution
		}
		if len(topics) > 0 || r.resolved || g.hasTargetForRegex(text) {
			g.invalidate()
		}
		g.setMatches(r, topics)
		value := appendArray(newValue(), topics, kbin.AppendCompactString)
		value = kbin.AppendInt64(kbin.AppendInt64(value, im.Version), g.sh.svc.opts.ClusterTime().UnixMilli())
		g.write(g.record(regexPart, text, append(value, noTags)))
		g.logInfo("resolved regular expression", "regex", coordinator.TruncateForLog(text), "topics", len(topics))
	}
	g.refreshEpoch(g.image())
	g.flush()
}

// hasTargetForRegex reports whether a member with the regular expression has a target. That may stem from the member's
// previous expression, so it must be computed again even if the new one matches nothing.
func (g *consumerGroup) hasTargetForRegex(text string) bool {
	for _, m := range g.members {
		if m.regex == text && len(m.target) > 0 {
			return true
		}
	}
	return false
}

// replayRegex applies a record of the regexPart. The first heartbeat after the load resolves the expression again.
func (g *consumerGroup) replayRegex(text string, value []byte) error {
	r := g.regexes.ensure(text)
	if value == nil {
		g.setMatches(r, nil)
		r.resolved = false
		g.countRegex(text, 0)
		return nil
	}
	return readValue(value, func(b *kbin.Reader) { g.setMatches(r, sortedSet(readArray(b, (*kbin.Reader).CompactString))) })
}
