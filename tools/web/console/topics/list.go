package topics

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/web/console/ui"
)

type listPage struct {
	Rows                        []listedTopic
	List                        ui.List
	Show                        string
	Topics, Internal, Unhealthy int
	Partitions                  int // of the topics that are not internal
}

type listedTopic struct {
	topic
	Records, Bytes int64
}

// list reads sizes and offsets only for the topics on the page. The parameter show is empty, internal or unhealthy.
func list(r *ui.Request) (ui.Response, error) {
	all, err := metadata(r)
	if err != nil {
		return nil, err
	}
	p := listPage{Show: r.URL.Query().Get("show")}
	var selected []topic
	outdated := isOutdated(r)
	for _, m := range all {
		if t := newTopic(m, outdated); p.count(t) {
			selected = append(selected, t)
		}
	}
	if outdated {
		p.Unhealthy = unknown
	}
	slices.SortFunc(selected, func(a, b topic) int { return strings.Compare(a.Name, b.Name) })
	selected, p.List = ui.Paginate(r, selected, func(t topic) string { return t.Name })
	addSettings(r, selected)
	var online kadm.TopicsSet
	for _, t := range selected {
		addOnline(&online, t.Name, t.Partitions)
	}
	f := readFigures(r, online)
	for _, t := range selected {
		row := listedTopic{topic: t}
		for _, partition := range t.Partitions {
			of := f.of(t.Name, partition.Partition)
			row.Records, row.Bytes = addKnown(row.Records, of.Records), addKnown(row.Bytes, of.Bytes)
		}
		p.Rows = append(p.Rows, row)
	}
	return ui.Page{Title: "Topics", View: views.View("list.html"), Data: p}, nil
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
