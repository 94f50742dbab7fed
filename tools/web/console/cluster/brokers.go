package cluster

import (
	"fmt"
	"slices"

	"millrace/tools/client/health"
	"millrace/tools/web/console/ui"
)

type brokerList struct {
	*snapshot
	Unhealthy []health.Partition
	List      ui.List
}

func listBrokers(r *ui.Request, s *snapshot) (ui.Response, error) {
	l := brokerList{snapshot: s}
	l.Unhealthy, l.List = ui.Paginate(r, s.Attention, func(p health.Partition) string { return p.Topic })
	return ui.Page{Title: "Brokers", View: views.View("brokers.html"), Data: l, Live: []string{"details"}}, nil
}

type brokerPage struct {
	broker
	Period ui.Period
}

func showBroker(r *ui.Request, s *snapshot) (ui.Response, error) {
	id := r.PathValue("id")
	i := slices.IndexFunc(s.Brokers, func(b broker) bool { return fmt.Sprint(b.ID) == id })
	if i < 0 {
		return nil, unknownBroker(id)
	}
	return ui.Page{
		Title: "Broker " + id, Breadcrumbs: []ui.Link{{Label: "Brokers", URL: "/brokers"}},
		View: views.View("broker.html"), Data: brokerPage{s.Brokers[i], r.Period()}, Live: []string{"summary"},
	}, nil
}

func unknownBroker(id string) error {
	return ui.NotFound("Broker not found", "No broker with the ID "+id+" is registered in this cluster.")
}
