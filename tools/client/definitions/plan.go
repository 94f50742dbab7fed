package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

// Options are the options of NewPlan.
type Options struct {
	// Prune deletes what a section of the file does not name.
	Prune bool
	// Unattended leaves out the changes that lose data or that existing topics rule out, and makes a note of each. The configs of the
	// cluster and of a topic are left out singly.
	Unattended bool
	// Force accepts a filter whose names do not fit the topic's schemas.
	Force bool
	// IgnoreReplicas gives new topics the cluster's default, and accepts existing ones with any number.
	IgnoreReplicas bool
	// Caller is the principal of the client, as far as it is known.
	Caller string
}

// Action is what a Change does.
type Action string

// The actions.
const (
	Create Action = "create"
	Alter  Action = "change"
	Delete Action = "delete"
)

// Change is one step of a Plan.
type Change struct {
	Action  Action   `json:"action"`
	Kind    string   `json:"kind"`
	Name    string   `json:"name"`
	Details []string `json:"details,omitempty"`
	Losses  []string `json:"losses,omitempty"` // the data or the rights that the change can cost
	Line    int      `json:"line"`

	phase phase
	apply func(context.Context) error
}

func (c Change) String() string {
	return strings.TrimSpace(fmt.Sprint(c.Action, " ", c.Kind, " ", c.Name))
}

// phase orders the changes.
type phase int

const (
	phaseCluster phase = iota
	phaseSchemas
	phaseLetterTopics
	phaseQueues
	phaseGroups // before the topics, so that a job has its dead-letter topic from the start
	phaseTopics
	phaseViews
	phaseQuotas
	phaseDeleteViews
	phaseDeletions
	phaseRights // last, because the caller may lose rights
)

// Plan is the validated changes that give a cluster the definitions of a file.
type Plan struct {
	Changes []Change `json:"changes"`
	Notes   []string `json:"notes"` // what stays different from the file, and why
	Applied int      `json:"applied"`

	file string
}

// planner makes one Plan.
type planner struct {
	*state
	report
	Options
	file *File
	plan Plan
	// failure is an error that is not the file's fault. The remaining checks are then left out, because each would wait for its timeout.
	failure error

	cluster     stored          // its maps are nil if the caller may not read it
	prefix      string          // of dead-letter topics, after the changes
	letters     map[string]bool // the dead-letter topics of the file's queues
	addsSchemas bool
	isEmpty     func() bool // whether the cluster has no records
}

// NewPlan compares a file with the cluster. An error of the type Problems is the file's fault.
func NewPlan(ctx context.Context, client *kgo.Client, manage *admin.Client, f *File, o Options) (*Plan, error) {
	p := &planner{state: newState(ctx, client, manage), report: report{name: f.name}, Options: o, file: f, letters: map[string]bool{}}
	p.isEmpty = sync.OnceValue(p.hasNoRecords)
	p.plan = Plan{Changes: []Change{}, Notes: []string{}, file: f.name}
	if o.Prune && !f.complete {
		p.fail(f.lastLine, "pruning needs `end: true` as the last line, which shows that the file has not been cut off")
		return nil, p.err()
	}
	for _, step := range []func() error{p.read, p.planCluster, p.planSchemas, p.planTopics, p.pruneTopics, p.planQuotas, p.planACLs, p.planUsers} {
		if err := cmp.Or(step(), p.failure); err != nil {
			return nil, err
		}
	}
	if err := p.err(); err != nil {
		return nil, err
	}
	slices.SortStableFunc(p.plan.Changes, func(a, b Change) int { return int(a.phase - b.phase) })
	return &p.plan, nil
}

// read reads only what the file names, unless it prunes. A user with rights on some topics can then apply a file with those.
func (p *planner) read() (err error) {
	f := p.file
	if p.cluster, err = p.readCluster(); err != nil && (f.has("cluster") || !errors.Is(err, kerr.ClusterAuthorizationFailed)) {
		return err
	}
	p.prefix = cmp.Or(f.cluster.values[prefixConfig], letterPrefix(p.cluster))
	if p.Prune && f.has("topics", "queues", "groups") {
		if err := cmp.Or(p.readAll(), p.denial()); err != nil {
			return err
		}
	}
	if err := p.readGroups(slices.Concat(sorted(f.groups), sorted(f.queues))); err != nil {
		return err
	}
	names := slices.Concat(sorted(f.topics), sorted(f.queues))
	for name := range f.queues {
		names, p.letters[p.letterTopic(name)] = append(names, p.letterTopic(name)), true
	}
	return p.readTopics(names)
}

func (p *planner) letterTopic(queue string) string {
	return cmp.Or(p.groups[queue].own[letterTopicConfig], p.prefix+queue)
}

// validate calls check, and reports its error as a problem of a line.
func (p *planner) validate(line int, check func() error) bool {
	return p.validateConfigs(configs{line: line}, check)
}

// validateConfigs is validate with the line of the config that the error names.
func (p *planner) validateConfigs(c configs, check func() error) bool {
	if p.failure != nil {
		return false
	}
	err := p.manage.Retry(p.ctx, check)
	if err == nil {
		return true
	}
	if records.IsTemporary(err) || errors.Is(err, context.DeadlineExceeded) || p.ctx.Err() != nil {
		p.failure = err
		return false
	}
	text, line, longest := admin.Concise(err).Error(), c.line, 0
	for _, key := range sorted(c.lines) {
		if len(key) > longest && strings.Contains(text, key) {
			line, longest = c.lines[key], len(key)
		}
	}
	p.fail(line, "%s", text)
	return false
}

func (p *planner) add(c Change) {
	if p.Unattended && len(c.Losses) > 0 {
		p.noteLeftOut(c.Line, c.String(), c.Losses)
		return
	}
	p.plan.Changes = append(p.plan.Changes, c)
}

func (p *planner) note(format string, args ...any) {
	p.plan.Notes = append(p.plan.Notes, fmt.Sprintf(format, args...))
}

// conflict reports that the cluster cannot reach a definition from its present state.
func (p *planner) conflict(line int, format string, args ...any) {
	if p.Unattended {
		p.note("%s:%d: %s", p.name, line, fmt.Sprintf(format, args...))
	} else {
		p.fail(line, format, args...)
	}
}

// needOnCluster checks a right for requests that cannot be validated.
func (p *planner) needOnCluster(line int, op kmsg.ACLOperation) {
	p.validate(line, func() error {
		req := &kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true, EndpointType: 1}
		resp, err := req.RequestWith(p.ctx, admin.RetryingSeed(p.client))
		if err == nil && resp.ClusterAuthorizedOperations > 0 && resp.ClusterAuthorizedOperations&(1<<op) == 0 {
			return fmt.Errorf("this needs %s on the cluster", admin.ACL{Operation: op}.Listed().Operation)
		}
		return err
	})
}

// needOnTopic is needOnCluster for a topic that has been read. Brokers tell the rights only on existing topics.
func (p *planner) needOnTopic(line int, name string, op kmsg.ACLOperation) {
	if t := p.topics[name]; t != nil && t.operations > 0 && t.operations&(1<<op) == 0 {
		p.fail(line, "this needs %s on topic %s", admin.ACL{Operation: op}.Listed().Operation, name)
	}
}

// Apply makes the changes in their order, and calls done after each. It stops at the first error.
func (p *Plan) Apply(ctx context.Context, done func(Change)) error {
	for _, c := range p.Changes[p.Applied:] {
		if err := c.apply(ctx); err != nil {
			return fmt.Errorf("%s:%d: failed to %s, after %d of %d changes; apply the file again to continue: %w", p.file, c.Line, c, p.Applied, len(p.Changes), err)
		}
		p.Applied++
		done(c)
	}
	return nil
}
