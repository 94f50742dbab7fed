package cluster

import (
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/metrics/status"
	"millrace/tools/client/display"
	"millrace/tools/client/health"
	"millrace/tools/web/console/ui"
)

// overviewRows is the length of the overview's lists of topics, groups and partitions.
const overviewRows = 5

type overview struct {
	*snapshot
	Period    ui.Period
	Now       status.Sample
	Running   int
	Data      display.Size
	Busiest   []status.Topic
	Behind    []status.Group
	Unhealthy []health.Partition
}

// home points a user without rights on the cluster to other pages, because the overview is the first page after a login.
func home(page func(*ui.Request) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		response, err := page(r)
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			denial := r.Explain(err)
			denial.Text = "You can open your own topics and groups from the menu. For the overview, " + denial.Text
			return nil, denial
		}
		return response, err
	}
}

func showOverview(r *ui.Request, s *snapshot) (ui.Response, error) {
	o := overview{snapshot: s, Period: r.Period(), Now: s.Status.Now(), Behind: first(s.Status.Groups()), Unhealthy: first(s.Attention)}
	o.Busiest = first(slices.DeleteFunc(s.Status.Topics(), func(t status.Topic) bool { return strings.HasPrefix(t.Name, "__") }))
	for _, b := range s.Brokers {
		o.Data += b.Data()
		if b.Running() {
			o.Running++
		}
	}
	return ui.Page{Title: "Overview", View: views.View("overview.html"), Data: o, Live: []string{"summary", "details"}}, nil
}

func first[Row any](rows []Row) []Row { return rows[:min(len(rows), overviewRows)] }
