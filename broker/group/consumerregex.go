package group

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"slices"
	"time"

	"millrace/broker/coordinator"
	"millrace/broker/meta"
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

// checkRegex checks the syntax, which is RE2's in Go as in Kafka. It does not compile, which costs far more.
func checkRegex(text string) *refusal {
	if text == "" {
		return nil
	}
	if len(text) > maxString {
		return refuse(kerr.InvalidRegularExpression, "SubscribedTopicRegex is longer than %d bytes.", maxString)
	}
	var bad *syntax.Error
	if _, err := syntax.Parse(text, syntax.Perl); errors.As(err, &bad) {
		return refuse(kerr.InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %s.", coordinator.TruncateForLog(text), bad.Code)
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
		rs.byText[text], rs.upToDate = &regex{}, false
	}
	return rs.byText[text]
}

// countRegex adds n to the members of a regular expression, and drops one that has no members left. During a load it
// keeps the topics, because the records of other members may follow.
func (g *consumerGroup) countRegex(text string, n int) {
	r := g.regexes.ensure(text)
	if r.members += n; r.members > 0 || r.resolved && g.sh.State() != coordinator.Active {
		return
	}
	if r.resolved {
		g.write(g.record(regexPart, text, nil))
	}
	g.watch(r.topics, -1)
	delete(g.regexes.byText, text)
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
	im, now := g.image(), s.runtime.Timers().Now()
	age := now - rs.resolvedAt
	if rs.upToDate && age < im.Config.Groups.RegexRefreshInterval && (changes == rs.topicChanges || age < minResolveInterval) {
		return
	}
	rs.resolving, rs.upToDate, rs.resolvedAt, rs.topicChanges = true, true, now, changes
	matches := make(map[string][]string, len(rs.byText))
	for text := range rs.byText {
		matches[text] = nil
	}
	s.spawn(func() {
		for text := range matches {
			matches[text] = slices.DeleteFunc(s.matchTopics(im, text), func(topic string) bool {
				return s.opts.MayMatch != nil && !s.opts.MayMatch(c, topic)
			})
		}
		g.sh.Lock()
		defer g.sh.Unlock()
		if rs.resolving = false; !g.dead && g.membership == g {
			g.applyMatches(im, matches)
		}
	})
}

// matchTopics returns the sorted names of the topics that match a regular expression as a whole. It gives up when the
// service is closed, and the result is then not used.
func (s *Service) matchTopics(im *meta.Image, text string) (names []string) {
	re, err := regexp.Compile(text)
	if err != nil { // Kafka has accepted it
		s.log.Warn("a subscribed regular expression is invalid and matches no topic", "regex", coordinator.TruncateForLog(text), "err", coordinator.TruncateForLog(err.Error()))
		return nil
	}
	re.Longest() // adding anchors to the text would fail for an open \Q
	for _, t := range im.Topics() {
		select {
		case <-s.stop:
			return nil
		default:
		}
		if at := re.FindStringIndex(t.Name); at != nil && at[1]-at[0] == len(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}

func (g *consumerGroup) applyMatches(im *meta.Image, matches map[string][]string) {
	select {
	case <-g.sh.svc.stop:
		return
	default:
	}
	for text, topics := range matches {
		r := g.regexes.byText[text]
		if r == nil || r.resolved && slices.Equal(r.topics, topics) {
			continue
		}
		g.setMatches(r, topics)
		g.invalidate()
		value := appendArray(newValue(), topics, kbin.AppendCompactString)
		value = kbin.AppendInt64(kbin.AppendInt64(value, im.Version), g.sh.svc.opts.ClusterTime().UnixMilli())
		g.write(g.record(regexPart, text, append(value, noTags)))
		g.logInfo("resolved regular expression", "regex", coordinator.TruncateForLog(text), "topics", len(topics))
	}
	g.refreshEpoch(g.image())
	g.flush()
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
