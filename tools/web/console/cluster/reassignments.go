package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/naming"
	"millrace/tools/client/admin"
	"millrace/tools/client/health"
	"millrace/tools/web/console/ui"
)

// reassignment is a partition whose replicas are changing.
type reassignment struct {
	Topic            string
	Partition        int32
	From, To, Adding []int32
	// The bytes of all new replicas. Total is 0 if it is unknown.
	Copied, Total int64
	Waits         string // why the move makes no progress, if that is known
}

func (m reassignment) Percent() int64 { return 100 * m.Copied / m.Total }

type reassignmentList struct {
	ui.Sorted[reassignment]
	Waits    []string // why moves, a balance or a drain make no progress
	Internal int      // moves of internal topics, which only a search lists
}

var reassignmentTable = ui.Table[reassignment]{
	Text:  func(m reassignment) string { return m.Topic },
	Order: "topic",
	Columns: ui.Columns[reassignment]{
		"topic":     func(m reassignment) any { return m.Topic },
		"partition": func(m reassignment) any { return m.Partition },
		"from":      func(m reassignment) any { return m.From },
		"to":        func(m reassignment) any { return m.To },
	},
	Loaded: ui.Columns[reassignment]{
		"progress": func(m reassignment) any { return float64(m.Copied) / float64(m.Total) },
		"copied":   func(m reassignment) any { return m.Copied },
	},
}

func (c *reportCache) listReassignments(r *ui.Request) (ui.Response, error) {
	all, err := readReassignments(r.Briefly(), r.Client())
	if err != nil {
		return nil, err
	}
	var l reassignmentList
	table := reassignmentTable
	table.Load = func(rows []reassignment) { addProgress(r, rows) }
	searching := r.URL.Query().Get("q") != ""
	listed := slices.DeleteFunc(all, func(m reassignment) bool { return !searching && !naming.IsUserTopic(m.Topic) })
	l.Internal = len(all) - len(listed)
	l.Rows, l.List = table.Page(r, listed)
	s, err := c.snapshot(r)
	if err == nil { // the page is useful without the reasons
		l.explain(s.Report)
	}
	return ui.Page{Title: "Reassignments", View: views.View("reassignments.html"), Data: l, Live: l.List.Live("results")}, nil
}

func addProgress(r *ui.Request, rows []reassignment) {
	var moving kadm.TopicsSet
	for _, m := range rows {
		moving.Add(m.Topic, m.Partition)
	}
	dirs, _ := r.Manage().LogDirs(r.Briefly(), moving) // a broker that does not answer only leaves its replicas out of the progress
	for i := range rows {
		rows[i].measure(dirs)
	}
}

func (l *reassignmentList) explain(report *health.Report) {
	l.Waits = report.Waits
	for i := range l.Rows {
		m := &l.Rows[i]
		at := slices.IndexFunc(report.Attention, func(p health.Partition) bool { return p.Topic == m.Topic && p.Partition == m.Partition })
		if at >= 0 {
			m.Waits = report.Attention[at].Waits
		}
	}
}

func readReassignments(ctx context.Context, client *kgo.Client) (all []reassignment, _ error) {
	without := func(replicas, omitted []int32) []int32 {
		return slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return slices.Contains(omitted, id) })
	}
	listed, err := health.Reassignments(ctx, admin.Seed(client))
	for id, p := range listed {
		all = append(all, reassignment{
			Topic: id.Topic, Partition: p.Partition, Adding: p.AddingReplicas,
			From: without(p.Replicas, p.AddingReplicas), To: without(p.Replicas, p.RemovingReplicas),
		})
	}
	slices.SortFunc(all, func(a, b reassignment) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, err
}

// measure compares the new replicas with the largest of the old ones.
func (m *reassignment) measure(dirs kadm.DescribedAllLogDirs) {
	sizeOn := func(broker int32) int64 {
		replica, _ := dirs[broker].LookupPartition(m.Topic, m.Partition)
		return replica.Size
	}
	var size int64
	for _, id := range m.From {
		size = max(size, sizeOn(id))
	}
	for _, id := range m.Adding {
		m.Copied, m.Total = m.Copied+min(sizeOn(id), size), m.Total+size
	}
}
