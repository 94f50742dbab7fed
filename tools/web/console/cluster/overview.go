package cluster

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/display"
	"millrace/tools/client/health"
	"millrace/tools/web/console/ui"
)

// overviewRows is the length of the overview's lists of topics, groups and partitions.
const overviewRows = 5

type overview struct {
	*snapshot
	Period     ui.Period
	Now        status.Sample
	Running    int
	Data       display.Size
	BrokerRows ui.Sorted[broker]
	Busiest    ui.Sorted[status.Topic]
	Behind     ui.Sorted[status.Group]
	MostLag    int64
	Unhealthy  ui.Sorted[health.Partition]
}

var busiestTable = ui.Table[status.Topic]{
	Name: "topics",
	Columns: ui.Columns[status.Topic]{
		"topic":   func(t status.Topic) any { return t.Name },
		"records": func(t status.Topic) any { return t.RecordsIn },
		"in":      func(t status.Topic) any { return t.BytesIn },
		"out":     func(t status.Topic) any { return t.BytesOut },
	},
}

var behindTable = ui.Table[status.Group]{
	Name:  "groups",
	Order: "-lag",
	Columns: ui.Columns[status.Group]{
		"group": func(g status.Group) any { return g.Name },
		"lag":   func(g status.Group) any { return g.Lag },
	},
}

// home sends a user without rights on the cluster to the topics, because the overview is the first page after a login.
func home(page func(*ui.Request) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		response, err := page(r)
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return ui.Redirect{URL: "/topics", Flash: "These are your topics. The overview needs Describe on the cluster."}, nil
		}
		return response, err
	}
}

func showOverview(r *ui.Request, s *snapshot) (ui.Response, error) {
	o := overview{snapshot: s, Period: r.Period(), Now: s.Status.Now(), BrokerRows: brokerTable.Sort(r, s.Brokers)}
	o.Busiest, o.Behind = busiestTable.Sort(r, first(s.Status.UserTopics())), behindTable.Sort(r, first(s.Status.Groups()))
	o.Unhealthy = partitionTable.Sort(r, first(s.Attention))
	for _, g := range o.Behind.Rows {
		o.MostLag = max(o.MostLag, g.Lag)
	}
	for _, b := range s.Brokers {
		o.Data += b.Data()
		if b.Running() {
			o.Running++
		}
	}
	return ui.Page{Title: "Overview", View: views.View("overview.html"), Data: o, Live: []string{"summary", "details"}}, nil
}

func first[Row any](rows []Row) []Row { return rows[:min(len(rows), overviewRows)] }
