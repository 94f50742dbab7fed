package topics

import (
	"sync"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/admin"
	"millrace/tools/web/console/ui"
)

type listPage struct {
	ui.Sorted[listedTopic]
	Show                        string
	Topics, Internal, Unhealthy int
	Partitions                  int // of the topics that are not internal
}

type listedTopic struct {
	topic
	Records, Bytes int64
	In, Out        float64 // bytes per second
}

var topicTable = ui.Table[listedTopic]{
	Text:  func(t listedTopic) string { return t.Name },
	Order: "topic",
	Columns: ui.Columns[listedTopic]{
		"topic":      func(t listedTopic) any { return t.Name },
		"health":     func(t listedTopic) any { return t.Health().Text },
		"partitions": func(t listedTopic) any { return len(t.Partitions) },
		"replicas":   func(t listedTopic) any { return t.Replicas() },
	},
	Loaded: ui.Columns[listedTopic]{
		"records": func(t listedTopic) any { return t.Records },
		"size":    func(t listedTopic) any { return t.Bytes },
		"in":      func(t listedTopic) any { return t.In },
		"out":     func(t listedTopic) any { return t.Out },
	},
}

// list takes the parameter show, which is empty, internal or unhealthy.
func list(r *ui.Request) (ui.Response, error) {
	all, err := admin.Topics(r.Context(), admin.RetryingSeed(r.Client()))
	if err != nil {
		return nil, err
	}
	p := listPage{Show: r.URL.Query().Get("show")}
	var selected []listedTopic
	outdated := isOutdated(r)
	for _, m := range all {
		if t := newTopic(r, m, outdated); p.count(t) {
			selected = append(selected, listedTopic{topic: t, In: unknown, Out: unknown})
		}
	}
	if outdated {
		p.Unhealthy = unknown
	}
	table := topicTable
	traffic := sync.OnceValue(func() map[string]status.Topic { return readBusiest(r) })
	table.Load = func(rows []listedTopic) { addFigures(r, rows, traffic) }
	p.Rows, p.List = table.Page(r, selected)
	addSettings(r, topicsOf(p.Rows)...)
	for i, row := range p.Rows {
		if row.ViewOf != "" { // its offsets are those of its source
			p.Rows[i].Records = unknown
		}
	}
	return ui.Page{Title: "Topics", View: views.View("list.html"), Data: p}, nil
}

func topicsOf(rows []listedTopic) (topics []*topic) {
	for i := range rows {
		topics = append(topics, &rows[i].topic)
	}
	return topics
}

func addFigures(r *ui.Request, rows []listedTopic, traffic func() map[string]status.Topic) {
	var f figures
	var reading sync.WaitGroup
	reading.Go(func() { f = readFigures(r, topicsOf(rows)...) })
	busiest := traffic()
	reading.Wait()
	for i := range rows {
		t := &rows[i]
		if now, ok := busiest[t.Name]; ok {
			t.In, t.Out = now.BytesIn, now.BytesOut
		}
		t.Records, t.Bytes = f.total(t.topic)
	}
}

// count adds a topic to the totals, and reports whether the filter selects it.
func (p *listPage) count(t topic) bool {
	unhealthy := t.Health() != healthy
	if unhealthy {
		p.Unhealthy++
	}
	if t.Internal {
		p.Internal++
	} else {
		p.Topics, p.Partitions = p.Topics+1, p.Partitions+len(t.Partitions)
	}
	if p.Show == "unhealthy" {
		return unhealthy
	}
	return t.Internal == (p.Show == "internal")
}

func addKnown(a, b int64) int64 {
	if a == unknown || b == unknown {
		return unknown
	}
	return a + b
}
