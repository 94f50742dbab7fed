package plans

import (
	"context"
	"crypto/sha256"
	"embed"
	"fmt"
	"html/template"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/cluster/controller/balance"
	"millrace/net/fair"
	"millrace/tools/client/display"
	"millrace/tools/client/placement"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, template.FuncMap{"ids": joinIDs})

const (
	// timeout bounds a page. It outlasts the wait for a broker that does not answer.
	timeout = 15 * time.Second
	// A plan may copy a tenth and growthBytes more than its preview has shown.
	growthBytes = 64 << 20
)

// Routes returns the pages.
func Routes() (routes []ui.Route) {
	planning := fair.NewSemaphore(1, 1) // a plan for a large cluster keeps a core busy
	for _, page := range []struct {
		path, rights string
		propose      func(call) (*proposal, error)
	}{
		{"/reassignments/balance", "describe,alter-configs", proposeBalance},
		{"/reassignments/cancel", "alter,describe-configs", proposeCancellation},
		{"/brokers/{id}/drain", "describe,alter-configs", proposeDrain},
		{"/brokers/{id}/maintenance", "alter,alter-configs", proposeMaintenance},
		{"/topics/{topic}/replicas", "alter,describe-configs", proposeReplicas},
	} {
		handle := func(r *ui.Request) (ui.Response, error) { return serve(r, planning, page.propose) }
		needs := ui.Needs{Cluster: page.rights}
		routes = append(routes, ui.Route{Pattern: "GET " + page.path, Handle: handle, Needs: needs}, ui.Route{Pattern: "POST " + page.path, Handle: handle, Needs: needs})
	}
	return routes
}

// call is one request with the state of the cluster.
type call struct {
	*ui.Request
	ctx    context.Context
	client *kgo.Client
	state  *placement.State
	form   *ui.Form
}

// proposal is an action as the user sees it before the confirmation.
type proposal struct {
	Title, Text string
	Notes       []string
	Report      *placement.Report // nil if there is no plan to show
	Danger      bool
	AskReplicas bool              // show the field for the replication factor
	Fields      map[string]string // posted with the confirmation

	parent ui.Link
	// subject is the partitions that must not change before the confirmation.
	subject placement.Selection
	// wholeCluster means that the action also affects the topics that the user may not describe.
	wholeCluster bool
	check        func() error // may be nil; says why the cluster would refuse the action
	start        func() error // nil if there is nothing to confirm
	done         ui.Redirect
}

type preview struct {
	*proposal
	Path, Digest string
	Form         *ui.Form
	Confirmable  bool
	Moves        []placement.PlannedMove
	List         ui.List
}

var moveTable = ui.Table[placement.PlannedMove]{
	Order: "topic",
	Columns: ui.Columns[placement.PlannedMove]{
		"topic":     func(m placement.PlannedMove) any { return m.Topic },
		"partition": func(m placement.PlannedMove) any { return m.Partition },
		"size":      func(m placement.PlannedMove) any { return m.Bytes },
		"from":      func(m placement.PlannedMove) any { return m.From },
		"to":        func(m placement.PlannedMove) any { return m.To },
	},
}

func serve(r *ui.Request, planning *fair.Semaphore, propose func(call) (*proposal, error)) (_ ui.Response, err error) {
	ctx := r.Within(timeout)
	c := call{Request: r, ctx: ctx, form: r.Submitted(), client: r.Client()}
	if c.state, err = placement.Read(ctx, c.client); err != nil {
		return nil, err
	}
	p, err := c.plan(planning, propose)
	if err != nil {
		return nil, err
	}
	if p.check != nil && p.start != nil {
		if err := p.check(); err != nil {
			c.refuse(p, err)
		}
	}
	if p.wholeCluster {
		if err := c.checkComplete(); err != nil {
			return nil, err
		}
	}
	v := preview{proposal: p, Path: r.URL.EscapedPath(), Digest: c.digest(p), Form: c.form, Confirmable: p.start != nil}
	if r.Method == http.MethodPost && v.Confirmable {
		if c.form.Get("digest") != v.Digest || c.copiesMore(p) {
			c.form.Refusal = &ui.Problem{Status: http.StatusConflict, Title: "The cluster has changed", Text: "Nothing was done. Check this new preview."}
		} else if c.form.Refusal = r.Explain(p.start()); c.form.Refusal == nil {
			return p.done, nil
		}
	}
	if p.Report != nil {
		v.Moves, v.List = moveTable.Page(r, p.Report.UserMoves())
	}
	page := ui.Page{Title: p.Title, Breadcrumbs: []ui.Link{p.parent}, View: views.View("preview.html"), Data: v}
	if r.Method == http.MethodPost || r.URL.RawQuery != "" { // following a link is no mistake, even if the action is not possible
		page.Status = c.form.Status()
	}
	return page, nil
}

// plan calls propose, which must send no request, when no other page does.
func (c call) plan(planning *fair.Semaphore, propose func(call) (*proposal, error)) (*proposal, error) {
	if err := planning.Acquire(c.ctx, fair.UserOf(c.ctx), 1); err != nil {
		return nil, err
	}
	defer planning.Release(fair.UserOf(c.ctx), 1)
	return propose(c)
}

func (c call) checkComplete() error {
	err := c.state.CheckComplete(c.ctx, c.client)
	if err != kerr.TopicAuthorizationFailed {
		return err
	}
	return &ui.Problem{
		Status: http.StatusForbidden, Title: "Permission denied", Command: display.AllowCommand(c.User(), "describe", display.ResourceFlag("topic", "*")),
		Text: "The preview would leave out the topics that " + c.User() + " may not describe. An administrator can grant the right with this command.",
	}
}

func (c call) digest(p *proposal) string {
	h := sha256.New()
	fmt.Fprintln(h, p.Title, p.Fields)
	for _, b := range c.state.Brokers {
		fmt.Fprintln(h, b.ID, b.Rack, b.Status, b.Mode, len(b.Disks))
	}
	for _, q := range c.state.Selected(p.subject) {
		fmt.Fprintln(h, q.PartitionID, balance.BrokerIDs(q.Replicas), q.Leader < 0)
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

func (c call) copiesMore(p *proposal) bool {
	shown, _ := strconv.ParseInt(c.form.Get("bytes"), 10, 64) // 0 after an error
	return p.Report != nil && int64(p.Report.Bytes) > shown+shown/10+growthBytes
}

// refuse shows why there is no plan.
func (c call) refuse(p *proposal, err error) *proposal {
	c.form.Refusal = &ui.Problem{Status: http.StatusUnprocessableEntity, Title: "This is not possible now", Text: ui.Sentence(err)}
	p.Report, p.start, p.wholeCluster = nil, nil, false
	return p
}

func joinIDs(ids []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ")
}
