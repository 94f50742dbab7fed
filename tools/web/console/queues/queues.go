package queues

import (
	"context"
	"embed"
	"errors"
	"html/template"
	"net/http"
	"time"

	"millrace/tools/client/display"
	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, template.FuncMap{
	"age":      func(ms display.Optional) float64 { return float64(ms) / 1000 },
	"quantity": queues.Quantity,
})

// changeTimeout bounds a change, which takes several requests.
const changeTimeout = 20 * time.Second

// Routes returns the section's routes. No queue's name has a tilde.
func Routes() []ui.Route {
	return []ui.Route{
		{Pattern: "GET /queues", Handle: list, OwnClient: true},
		{Pattern: "GET /queues/~new", Handle: showCreate},
		{Pattern: "POST /queues/~new", Handle: create, OwnClient: true},
		{Pattern: "GET /queues/{topic}", Handle: ofQueue(showOverview), OwnClient: true},
		{Pattern: "GET /queues/{topic}/settings", Handle: ofQueue(showSettings), OwnClient: true},
		{Pattern: "POST /queues/{topic}/settings", Handle: ofQueue(alter), OwnClient: true},
		{Pattern: "POST /queues/{topic}/repair", Handle: ofQueue(repair), OwnClient: true},
		{Pattern: "GET /queues/{topic}/manage", Handle: ofQueue(showManage), OwnClient: true},
		{Pattern: "POST /queues/{topic}/purge", Handle: ofQueue(purge), OwnClient: true},
		{Pattern: "POST /queues/{topic}/delete", Handle: ofQueue(remove), OwnClient: true},
	}
}

var breadcrumbs = []ui.Link{{Label: "Queues", URL: "/queues"}}

// queue is the queue that a request is about.
type queue struct {
	queues.Queue
	ctx context.Context // for a change
}

// ofQueue calls handle with the existing queue that the path names.
func ofQueue(handle func(*ui.Request, queue) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		described, err := queues.Describe(r.Briefly(), r.Client(), r.PathValue("topic"))
		if err != nil {
			return nil, explain(r, err)
		}
		return handle(r, queue{described, r.Within(changeTimeout)})
	}
}

// explain is Request.Explain with the errors of package queues. err is not nil.
func explain(r *ui.Request, err error) *ui.Problem {
	refusal, ok := errors.AsType[*queues.Refusal](err)
	if !ok {
		return r.Explain(err)
	}
	p := &ui.Problem{Status: http.StatusConflict, Title: "The request was refused", Text: ui.Sentence(errors.New(refusal.Reason)), Command: refusal.Command}
	if refusal.Command != "" {
		p.Text += " " + ui.Sentence(errors.New(refusal.Advice+" this command"))
	}
	if refusal.Code == queues.QueueNotFound || refusal.Setting == "name" {
		p.Status, p.Title = http.StatusNotFound, "Queue not found"
	}
	return p
}

// URL returns the path of the queue's first page.
func (q queue) URL() string { return "/queues/" + q.Name }

// WaitingURL returns the path of the list of delayed jobs.
func (q queue) WaitingURL() string { return "/topics/" + q.Name + "/waiting" }

// DeadLettersURL returns the path of the list of dead letters.
func (q queue) DeadLettersURL() string { return "/topics/" + q.DeadLetterTopic + "/dead-letters" }

// Tabs returns the queue's pages.
func (q queue) Tabs() []ui.Link {
	return []ui.Link{{Label: "Overview", URL: q.URL()}, {Label: "Settings", URL: q.URL() + "/settings"}, {Label: "Manage", URL: q.URL() + "/manage"}}
}

// tab is the dot of a queue's page.
type tab struct {
	Queue queue
	Label string
	Data  any
}

func (q queue) page(label, view string, status int, data any) ui.Page {
	return ui.Page{Title: q.Name + " · " + label, Breadcrumbs: breadcrumbs, View: views.View(view), Status: status, Data: tab{q, label, data}}
}

var queueTable = ui.Table[queues.Summary]{
	Text:  func(q queues.Summary) string { return q.Name },
	Order: "queue",
	Columns: ui.Columns[queues.Summary]{
		"queue": func(q queues.Summary) any { return q.Name },
	},
	Loaded: ui.Columns[queues.Summary]{
		"ready":     func(q queues.Summary) any { return q.Ready },
		"locked":    func(q queues.Summary) any { return q.Locked },
		"retrying":  func(q queues.Summary) any { return q.Retrying },
		"delayed":   func(q queues.Summary) any { return q.Delayed },
		"dead":      func(q queues.Summary) any { return q.Dead },
		"oldest":    func(q queues.Summary) any { return q.OldestAgeMs },
		"delivered": func(q queues.Summary) any { return q.DeliveryRate },
		"accepted":  func(q queues.Summary) any { return q.AcceptRate },
	},
}

func list(r *ui.Request) (ui.Response, error) {
	names, err := queues.Names(r.Context(), r.Client())
	if err != nil {
		return nil, err
	}
	var l ui.Sorted[queues.Summary]
	for _, name := range names {
		l.Rows = append(l.Rows, queues.Summary{Name: name})
	}
	table := queueTable
	table.Load = func(rows []queues.Summary) {
		var names []string
		for _, q := range rows {
			names = append(names, q.Name)
		}
		copy(rows, queues.List(r.Briefly(), r.Client(), names))
	}
	l.Rows, l.List = table.Page(r, l.Rows)
	return ui.Page{Title: "Queues", View: views.View("list.html"), Data: l, Live: l.List.Live("results")}, nil
}

// shownDelayed is the number of delayed jobs on a queue's overview.
const shownDelayed = 5

type delayedJob struct {
	Partition  int32
	Offset     int64
	Left       time.Duration
	Key, Value string
}

type overview struct {
	Period  ui.Period
	Workers ui.Sorted[queues.Worker]
	Delayed ui.Sorted[delayedJob]
}

var workerTable = ui.Table[queues.Worker]{
	Name: "workers",
	Columns: ui.Columns[queues.Worker]{
		"user":   func(w queues.Worker) any { return w.User },
		"host":   func(w queues.Worker) any { return w.Host },
		"client": func(w queues.Worker) any { return w.Client },
		"held":   func(w queues.Worker) any { return w.Held },
		"seen":   func(w queues.Worker) any { return w.LastSeenMs },
		"member": func(w queues.Worker) any { return w.ID },
	},
}

var delayedTable = ui.Table[delayedJob]{
	Name:  "delayed",
	Order: "due",
	Columns: ui.Columns[delayedJob]{
		"due":   func(j delayedJob) any { return max(j.Left, 0) },
		"job":   func(j delayedJob) any { return []int64{int64(j.Partition), j.Offset} },
		"key":   func(j delayedJob) any { return j.Key },
		"value": func(j delayedJob) any { return j.Value },
	},
}

func showOverview(r *ui.Request, q queue) (ui.Response, error) {
	var next []delayedJob
	if q.Delayed > 0 {
		// The page is useful without them, as it is to a user who may not read the topic.
		listed, _ := queues.ListWaiting(r.Briefly(), r.Client(), queues.WaitingQuery{Topic: q.Name, Limit: shownDelayed})
		for _, m := range listed.Messages {
			next = append(next, delayedJob{m.Partition, m.Offset, time.Until(m.Timestamp), string(m.Key), string(m.Value)})
		}
	}
	o := overview{Period: r.Period(), Delayed: delayedTable.Sort(r, next)}
	o.Workers.Rows, o.Workers.List = workerTable.Page(r, q.Workers)
	p := q.page("Overview", "overview.html", 0, o)
	p.Live = []string{"overview", "lists"}
	return p, nil
}
