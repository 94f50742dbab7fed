package offsets

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/data"
	"millrace/broker/api/group"
	"millrace/broker/base/naming"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
	"millrace/net/wait"
)

// Options configures a Copier. All fields are required.
type Options struct {
	Image  func() *meta.Image
	Call   data.Caller
	Change link.Sender
	// Coordinator returns the broker that coordinates a group here. If there is none, it starts to create the offsets topic.
	Coordinator func(group string) (broker int32, found bool)
	NowMs       func() int64 // the cluster's time
}

// Copier copies offsets for one mirror. It belongs to one goroutine.
type Copier struct {
	opts Options
	// missingSince says since when the source has lacked the offsets that were copied from it.
	missingSince map[groupTopic]time.Time
	// configs is the result of the last comparison of group configs, which periodic rounds do not repeat each time.
	configs      Report
	configsAt    time.Time
	configsCount int // of the groups at that time
}

type groupTopic struct {
	group string
	topic meta.ID
}

// New returns a Copier.
func New(o Options) *Copier { return &Copier{opts: o} }

// Mode says what Copy does.
type Mode int

// The modes.
const (
	Inspect  Mode = iota // it changes nothing, and the topics need not exist here
	Periodic             // it may leave out what it has copied before
	Final                // it copies everything before a promotion, and fails while a transaction has offsets pending
)

// Round is the input of Copy.
type Round struct {
	Link   link.Link
	Source *source.Cluster
	Mode   Mode
	// Brokers are those of the source.
	Brokers []int32
	// Limits has the topics to consider, with the local high watermarks. A partition at -1 is left out.
	Limits source.Offsets
	// Views are those that both clusters define alike. They are considered with the topics that they show.
	Views map[string]bool
	Moved Moved // from the last periodic round
}

// Moved has the groups that a local consumer has taken beyond the source's offsets. It maps the hash of a group and a topic to the sum
// of the source's offsets when that was first seen, which tells whether the group has committed there since.
type Moved map[uint64]int64

// maxMoved bounds the entries, which brokers send to each other.
const maxMoved = 10_000

// Report is the result of Copy.
type Report struct {
	Groups int      // that have a position in the topics
	Active []string // those of them that have members on the source
	Moved  Moved
	// Diverged are those of Moved that have no members here, and have gone on committing on the source. They keep their positions.
	Diverged []string
	// Behind are those with members here, which therefore lack the source's positions. After a failback the members may be dead.
	Behind []string
	// Problems keep a promotion from being complete, and Warnings do not.
	Problems, Warnings []mirrors.Note
}

// retryTimeout is how long a command waits for coordinators that move or load, and for pending offsets.
const retryTimeout = 10 * time.Second

var retryBackoff = wait.Backoff{First: 20 * time.Millisecond, Max: time.Second}

// Copy copies the positions once.
func (c *Copier) Copy(ctx context.Context, round Round) Report {
	return c.repeat(ctx, round, (*attempt).copy)
}

// repeat makes attempts until one has no problem that waiting may solve. A periodic round makes only one.
func (c *Copier) repeat(ctx context.Context, round Round, run func(*attempt)) Report {
	for deadline, failures := time.Now().Add(retryTimeout), 0; ; failures++ {
		a := &attempt{
			Copier: c, Round: round, ctx: ctx, im: c.opts.Image(), readMs: c.opts.NowMs(), sending: make(chan struct{}, maxSending),
			found: map[string]foundGroup{}, missing: map[groupTopic]time.Time{}, lines: map[line][]string{}, moved: Moved{},
		}
		run(a)
		if round.Mode == Periodic || !a.mayPass || time.Now().After(deadline) || !wait.Sleep(ctx.Done(), retryBackoff.Delay(failures)) {
			return a.report()
		}
	}
}

// attempt is one pass over the groups.
type attempt struct {
	*Copier
	Round
	ctx    context.Context
	im     *meta.Image
	readMs int64
	// These do not change once the source's positions are being read.
	topics map[string]*copiedTopic // by name
	byID   map[meta.ID]*copiedTopic
	local  map[string]group.ListedGroup

	sending chan struct{} // has an element for each request to a local coordinator
	sent    sync.WaitGroup

	mu      sync.Mutex
	found   map[string]foundGroup // the groups that have a position in the topics
	missing map[groupTopic]time.Time
	moved   Moved
	lines   map[line][]string // the groups that each line is about
	notes   Report            // complete lines
	mayPass bool              // another attempt may do better
}

type foundGroup struct {
	sourceGroup
	topic string // the first by name in which it has a position
	// See Report.
	diverged, behind bool
}

func (a *attempt) copy() {
	a.selectTopics()
	if len(a.topics) > 0 && !a.listLocal() {
		return
	}
	if a.Mode == Final {
		a.rewind()
		defer a.watchCoordinators()()
	}
	a.checkHidden()
	_ = source.EachBroker(a.listSource(), a.readGroups) // they note their errors
	a.sent.Wait()
	a.missingSince = a.missing
	for _, id := range a.Link.Settings.Groups.Literals() {
		if _, found := a.found[id]; !found && a.Mode == Inspect {
			a.warn("the filter names groups that have no offsets in these topics", id)
		}
	}
	a.copyConfigs()
}

// line is a message of the report, to which the names of the groups are added.
type line struct {
	warning bool
	text    string
}

// maxLines bounds the lines of each kind, and maxNamed the groups in one.
const maxLines, maxNamed = 50, 10

func (a *attempt) note(l line, groups ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, known := a.lines[l]; !known && len(a.lines) >= maxLines {
		l.text = "there are further difficulties"
	}
	a.lines[l] = append(a.lines[l], groups...)
}

func (a *attempt) problem(text string, groups ...string) { a.note(line{false, text}, groups...) }
func (a *attempt) warn(text string, groups ...string)    { a.note(line{true, text}, groups...) }

// failed notes an error as a problem.
func (a *attempt) failed(what string, err error, groups ...string) {
	code, hasCode := errors.AsType[*kerr.Error](err)
	lasting := hasCode && !code.Retriable || errors.Is(err, source.ErrUnsupported) || errors.Is(err, source.ErrTooLarge) ||
		errors.Is(err, source.ErrMalformed) || errors.Is(err, source.ErrLogin)
	a.problem(fmt.Sprintf("failed to %s: %v", what, err), groups...)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mayPass = a.mayPass || !lasting
}

func (a *attempt) report() Report {
	r := a.notes
	for _, id := range slices.Sorted(maps.Keys(a.found)) {
		if !naming.IsRedriveGroup(id) {
			r.Groups++
		}
		if a.found[id].active {
			r.Active = append(r.Active, source.Quote(id))
		}
		if a.found[id].behind {
			r.Behind = append(r.Behind, source.Quote(id))
		}
		if a.found[id].diverged {
			r.Diverged = append(r.Diverged, source.Quote(id))
		}
	}
	for _, l := range slices.SortedFunc(maps.Keys(a.lines), func(x, y line) int { return strings.Compare(x.text, y.text) }) {
		n := mirrors.Note{Message: l.text + nameGroups(a.lines[l])}
		if l.warning {
			r.Warnings = append(r.Warnings, n)
		} else {
			r.Problems = append(r.Problems, n)
		}
	}
	r.Moved = a.moved
	if len(r.Problems) > 0 { // some groups may not have been read
		maps.Copy(r.Moved, a.Moved)
	}
	return r
}

func nameGroups(groups []string) string {
	if len(groups) == 0 {
		return ""
	}
	names := slices.Compact(slices.Sorted(slices.Values(groups)))
	for i := range min(len(names), maxNamed) {
		names[i] = source.Quote(names[i])
	}
	return " (groups: " + mirrors.JoinNames(names, maxNamed) + ")"
}
