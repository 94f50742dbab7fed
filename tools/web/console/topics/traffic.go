package topics

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/admin"
	clusterhealth "millrace/tools/client/health"
	"millrace/tools/web/console/ui"
)

type trafficPage struct {
	Period  ui.Period
	Now     status.TopicPoint
	Missing string
}

// readTraffic asks every broker, because one that no longer has a replica of the topic still has its history.
func readTraffic(r *ui.Request, t topic, q status.TopicQuery) (points []status.TopicPoint, missing string, err error) {
	brokers, err := admin.BrokerIDs(r.Context(), admin.RetryingSeed(r.Client()))
	if err != nil {
		return nil, "", err
	}
	traffic, err := clusterhealth.FetchTopicTraffic(r.Context(), r.Client(), brokers, t.Name, q)
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			if !slices.Contains(brokers, id) { // it is down
				traffic.Missing = append(traffic.Missing, id)
			}
		}
	}
	slices.Sort(traffic.Missing)
	var names []string
	for _, id := range slices.Compact(traffic.Missing) {
		names = append(names, fmt.Sprint("broker ", id))
	}
	return traffic.Points, strings.Join(names, ", "), err
}

// readBusiest returns the present traffic of each broker's busiest topics. It ignores errors, as readFigures does.
func readBusiest(r *ui.Request) map[string]status.Topic {
	nodes, err := clusterhealth.FetchStatus(r.Context(), r.Client(), status.Query{})
	if err != nil {
		return nil
	}
	busiest := map[string]status.Topic{}
	for _, t := range nodes.Topics() {
		busiest[t.Name] = t
	}
	return busiest
}

func showTraffic(r *ui.Request, t topic) (ui.Response, error) {
	points, missing, err := readTraffic(r, t, status.TopicQuery{History: status.TopicInterval})
	if err != nil {
		return nil, err
	}
	data := trafficPage{Period: r.Period(), Missing: missing}
	if len(points) > 0 {
		data.Now = points[len(points)-1]
	}
	page := t.page("Traffic", "traffic.html", http.StatusOK, data)
	page.Live = []string{"rates"}
	return page, nil
}

func trafficPlots(r *ui.Request, t topic) (ui.Response, error) {
	points, missing, err := readTraffic(r, t, status.TopicQuery{History: r.Period().Length})
	if err != nil {
		return nil, err
	}
	plot := func(unit ui.Unit, values func(status.TopicPoint) (in, out float32)) ui.Plot {
		p := ui.Plot{Unit: unit, Series: []ui.Series{{Name: "In"}, {Name: "Out"}}}
		for _, point := range points {
			in, out := values(point)
			p.Times = append(p.Times, point.Time)
			p.Series[0].Values, p.Series[1].Values = append(p.Series[0].Values, float64(in)), append(p.Series[1].Values, float64(out))
		}
		if missing != "" {
			p.Note = "Without " + missing
		}
		return p
	}
	return ui.JSON{Value: ui.Plots{
		"bytes":   plot(ui.BytesPerSecond, func(p status.TopicPoint) (float32, float32) { return p.BytesIn, p.BytesOut }),
		"records": plot(ui.PerSecond, func(p status.TopicPoint) (float32, float32) { return p.RecordsIn, p.RecordsOut }),
	}}, nil
}
