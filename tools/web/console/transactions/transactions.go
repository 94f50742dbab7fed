package transactions

import (
	"embed"
	"errors"
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/fair"
	"millrace/tools/client/admin"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, template.FuncMap{"since": since})

// Routes returns the section's routes. A transactional ID may be any text, so it is not part of a path.
func Routes() []ui.Route {
	listing := fair.NewSemaphore(2, 1)
	return []ui.Route{
		{Pattern: "GET /transactions", Handle: inTurn(listing, list)},
		{Pattern: "GET /transactions/view", Handle: show, Needs: ui.Needs{Topic: "read"}},
		{Pattern: "POST /transactions/abort", Handle: abort, Needs: ui.Needs{TransactionalID: "write"}},
		{Pattern: "GET /transactions/hanging", Handle: inTurn(listing, listHanging), Needs: ui.Needs{Topic: "read"}},
		{Pattern: "POST /transactions/hanging/abort", Handle: abortHanging, Needs: ui.Needs{Topic: "read", Cluster: "alter"}},
	}
}

// inTurn bounds the requests that hold all transactional IDs or producers in memory, because users choose how many those are.
func inTurn(turns *fair.Semaphore, handle func(*ui.Request) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		user := fair.UserOf(r.Context())
		if err := turns.Acquire(r.Context(), user, 1); err != nil {
			return nil, err
		}
		defer turns.Release(user, 1)
		return handle(r)
	}
}

var tabs = []ui.Link{
	{Label: "Open", URL: "/transactions"},
	{Label: "All transactional IDs", URL: "/transactions?show=all"},
	{Label: "Hanging", URL: "/transactions/hanging"},
}

// transaction is the coordinator's view of a transactional ID.
type transaction struct{ kadm.DescribedTransaction }

func (t transaction) URL() string {
	return "/transactions/view?transactional-id=" + url.QueryEscape(t.TxnID)
}

func (t transaction) Abortable() bool { return t.State == admin.Ongoing }

func (t transaction) Tone() string {
	switch {
	case t.State == admin.Ongoing:
		return "info"
	case slices.Contains(admin.OpenStates, t.State):
		return "warn"
	}
	return "neutral"
}

// Age is negative unless a transaction is open.
func (t transaction) Age() time.Duration {
	if !slices.Contains(admin.OpenStates, t.State) {
		return -time.Second
	}
	return since(t.StartTimestamp)
}

func since(timestampMs int64) time.Duration {
	if timestampMs < 0 {
		return -time.Second
	}
	return max(0, time.Since(time.UnixMilli(timestampMs)))
}

func (t transaction) Timeout() time.Duration {
	return time.Duration(t.TimeoutMillis) * time.Millisecond
}

func (t transaction) TopicNames() string {
	return strings.Join(slices.Sorted(slices.Values(t.Topics.Topics())), ", ")
}

type listPage[Row any] struct {
	Tabs []ui.Link
	Tab  string
	Form *ui.Form // only for hanging transactions
	ui.Sorted[Row]
}

var transactionTable = ui.Table[transaction]{
	Text: func(t transaction) string { return t.TxnID + " " + t.State + " " + t.TopicNames() },
	Columns: ui.Columns[transaction]{
		"id":          func(t transaction) any { return t.TxnID },
		"state":       func(t transaction) any { return t.State },
		"topics":      func(t transaction) any { return t.TopicNames() },
		"coordinator": func(t transaction) any { return t.Coordinator },
		"producer":    func(t transaction) any { return t.ProducerID },
		"age":         func(t transaction) any { return t.Age() },
		"timeout":     func(t transaction) any { return t.TimeoutMillis },
	},
}

func list(r *ui.Request) (ui.Response, error) {
	p, states := listPage[transaction]{Tabs: tabs, Tab: tabs[0].Label}, admin.OpenStates
	if r.FormValue("show") == "all" {
		p.Tab, states = tabs[1].Label, nil
	}
	found, err := r.Manage().Transactions(r.Context(), states)
	if err != nil {
		return nil, err
	}
	for _, d := range found {
		p.Rows = append(p.Rows, transaction{d})
	}
	p.Rows, p.List = transactionTable.Page(r, p.Rows)
	return ui.Page{Title: "Transactions", View: views.View("list.html"), Data: p}, nil
}

// find returns the transactional ID that the request names.
func find(r *ui.Request) (transaction, error) {
	id := r.FormValue("transactional-id")
	if id == "" {
		return transaction{}, ui.Invalid("The request names no transactional ID.")
	}
	d, err := r.Manage().Transaction(r.Context(), id)
	if errors.Is(err, kerr.TransactionalIDNotFound) {
		err = ui.NotFound("Transactional ID not found", "No coordinator knows "+id+". An ID that is not used expires.")
	}
	return transaction{d}, err
}

type transactionPage struct {
	transaction
	Partitions []partition
	List       ui.List
	Unknown    *ui.Problem // why the first offsets are unknown
}

type partition = admin.TxnPartition

var partitionTable = ui.Table[partition]{
	Order: "topic",
	Columns: ui.Columns[partition]{
		"topic":     func(p partition) any { return p.Topic },
		"partition": func(p partition) any { return p.Partition },
		"offset":    func(p partition) any { return p.FirstOffset },
	},
}

func show(r *ui.Request) (ui.Response, error) {
	t, err := find(r)
	if err != nil {
		return nil, err
	}
	partitions, err := r.Manage().TxnPartitions(r.Briefly(), t.DescribedTransaction)
	p := transactionPage{transaction: t, Partitions: partitions, Unknown: r.Explain(err)}
	p.Partitions, p.List = partitionTable.Page(r, p.Partitions)
	return ui.Page{Title: "Transaction", Breadcrumbs: []ui.Link{{Label: "Transactions", URL: "/transactions"}}, View: views.View("transaction.html"), Data: p}, nil
}

func abort(r *ui.Request) (ui.Response, error) {
	t, err := find(r)
	if err != nil {
		return nil, err
	}
	started, _ := strconv.ParseInt(r.FormValue("started"), 10, 64) // no transaction has begun at 0
	err = r.Manage().FenceProducer(r.Context(), t.TxnID, started)
	if errors.Is(err, admin.ErrTxnEnded) {
		return ui.Redirect{URL: t.URL(), Flash: "That transaction has ended meanwhile. Nothing was changed."}, nil
	}
	return ui.Redirect{URL: t.URL(), Flash: "Fenced the producer, and aborted its transaction."}, err
}
