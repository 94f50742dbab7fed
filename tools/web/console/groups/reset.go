package groups

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/health"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
	"millrace/tools/web/console/ui"
)

// resetTimeout bounds a reset, which lists the offsets of one topic after the other.
const resetTimeout = 15 * time.Second

type resetPage struct {
	*admin.Group
	Name   string
	Active *ui.Problem // nil if the group has no members
	Form   *ui.Form

	// The preview, if the form is complete.
	Moves                      []admin.OffsetMove
	List                       ui.List
	Repeated, Skipped, Deleted int64 // records, over all partitions
}

var moveTable = ui.Table[admin.OffsetMove]{
	Order: "topic",
	Columns: ui.Columns[admin.OffsetMove]{
		"topic":     func(m admin.OffsetMove) any { return m.Topic },
		"partition": func(m admin.OffsetMove) any { return m.Partition },
		"current":   func(m admin.OffsetMove) any { return m.Old },
		"new":       func(m admin.OffsetMove) any { return m.New },
		"skipped":   func(m admin.OffsetMove) any { return m.Skipped },
		"lag":       func(m admin.OffsetMove) any { return m.Lag },
	},
}

// Fields names the fields that the preview passes on.
func (resetPage) Fields() []string {
	return []string{"group", "topic", "partitions", "to", "time", "offset"}
}

// reset shows the form and a preview for GET, and applies the same form for POST.
func reset(r *ui.Request, g *admin.Group) (_ ui.Response, err error) {
	form := r.Submitted()
	ctx := r.Within(resetTimeout)
	var moves []admin.OffsetMove
	if form.Get("to") != "" {
		if moves, err = plan(ctx, r.Client(), g, form, r.Caller().Offline(ctx)); err != nil {
			return nil, err
		}
	}
	deleted, err := queues.CheckSeek(ctx, r.Client(), g, moves)
	if err != nil {
		form.Fail("to", ui.Sentence(err))
		moves = nil
	}
	if r.Method == http.MethodPost && len(moves) > 0 {
		return apply(ctx, r.Client(), g, moves)
	}

	p := resetPage{Group: g, Name: g.Group, Form: form, Deleted: deleted}
	if len(g.Members) > 0 {
		p.Active = activeDuringReset(g)
	}
	for _, m := range moves {
		p.Repeated, p.Skipped = p.Repeated+max(int64(m.Old)-m.New, 0), p.Skipped+m.Skipped
	}
	p.Moves, p.List = moveTable.Page(r, moves)
	breadcrumbs := []ui.Link{allGroups, {Label: display.Visible(g.Group), URL: groupURL(g.Group)}}
	return ui.Page{Title: "Reset offsets", Breadcrumbs: breadcrumbs, View: views.View("reset.html"), Data: p, Status: form.Status()}, nil
}

func activeDuringReset(g *admin.Group) *ui.Problem {
	return stillActive(g.Group, "they would overwrite the new offsets")
}

func apply(ctx context.Context, client *kgo.Client, g *admin.Group, moves []admin.OffsetMove) (ui.Response, error) {
	// The coordinator refuses a group with members, also one that has joined since the group was read.
	err := g.Seek(ctx, client, moves)
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.NonEmptyGroup) || errors.Is(err, kerr.RebalanceInProgress) {
		return nil, activeDuringReset(g)
	}
	if err != nil {
		return nil, err
	}
	return ui.Redirect{URL: groupURL(g.Group), Flash: fmt.Sprintf("Reset %s.", display.Plural(len(moves), "offset"))}, nil
}

// plan returns no moves if the form has errors.
func plan(ctx context.Context, client *kgo.Client, g *admin.Group, form *ui.Form, offline health.Offline) (moves []admin.OffsetMove, err error) {
	to, queries := position(form), selection(g, form)
	offline = slices.DeleteFunc(offline, func(p health.OfflinePartition) bool {
		return !slices.ContainsFunc(queries, func(q records.OffsetQuery) bool {
			return q.Topic == p.Topic && slices.Contains(q.Partitions, p.Partition)
		})
	})
	if len(offline) > 0 { // listing their offsets would wait for a leader
		form.Fail("partitions", ui.Sentence(errors.New(offline.String()))+" Choose other partitions, or try again later.")
	}
	if !form.Valid() {
		return nil, nil
	}
	for _, q := range queries {
		logs, err := records.ListRange(ctx, client, q)
		if err != nil {
			return nil, err
		}
		targets, err := logs.Resolve(ctx, client, to)
		if err != nil {
			return nil, err
		}
		moves = append(moves, g.Plan(q.Topic, targets, logs)...)
	}
	admin.CountLag(ctx, client, moves)
	return moves, nil
}

func position(form *ui.Form) records.Position {
	to := form.Get("to")
	text, now := strings.TrimSpace(form.Get(to)), time.Now().UTC()
	p, err := records.ParsePosition(text, now)
	switch to {
	case "earliest":
		return records.Position{Kind: records.AtStart}
	case "latest":
		return records.Position{Kind: records.AtEnd}
	case "time":
		if err != nil || p.Kind != records.AtTime {
			form.Fail(to, "Enter an age such as 2h ago, or a time such as "+now.Format("2006-01-02 15:04")+".")
		}
	case "offset":
		if err != nil || p.Kind != records.AtOffset && p.Kind != records.BeforeEnd {
			form.Fail(to, "Enter an offset such as 1500, or a distance from the end such as -100.")
		}
	default:
		form.Fail("to", "Choose a position.")
	}
	return p
}

// selection returns those of the group's partitions that the form selects, by topic.
func selection(g *admin.Group, form *ui.Form) (queries []records.OffsetQuery) {
	topic, wanted := form.Get("topic"), strings.Fields(strings.ReplaceAll(form.Get("partitions"), ",", " "))
	missing := slices.Clone(wanted)
	for _, p := range g.Partitions {
		number := strconv.Itoa(int(p.Partition))
		if topic != "" && p.Topic != topic || len(wanted) > 0 && !slices.Contains(wanted, number) {
			continue
		}
		missing = slices.DeleteFunc(missing, func(text string) bool { return text == number })
		if len(queries) == 0 || queries[len(queries)-1].Topic != p.Topic {
			queries = append(queries, records.OffsetQuery{Topic: p.Topic})
		}
		q := &queries[len(queries)-1]
		q.Partitions = append(q.Partitions, p.Partition)
	}
	if len(missing) > 0 {
		form.Fail("partitions", "There is no partition "+missing[0]+".")
	} else if len(queries) == 0 {
		form.Fail("topic", "The group has no offsets for this topic.")
	}
	return queries
}
