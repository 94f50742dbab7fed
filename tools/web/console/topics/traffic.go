package topics

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"millrace/broker/base/extension"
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

// readHistory asks every broker, because one that no longer has a replica of the topic still has its history.
func readHistory[P status.Point[P]](r *ui.Request, t topic, call extension.Call[status.TopicQuery, status.History[P]], length time.Duration,
) (points []P, missing string, err error) {
	brokers, err := admin.BrokerIDs(r.Context(), admin.RetryingSeed(r.Client()))
	if err != nil {
		return nil, "", err
	}
	traffic, err := clusterhealth.FetchHistory(r.Context(), r.Client(), brokers, call, t.Name, status.TopicQuery{History: length})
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
	points, missing, err := readHistory(r, t, status.TopicCall, status.TopicInterval)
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
	points, missing, err := readHistory(r, t, status.TopicCall, r.Period().Length)
	if err != nil {
		return nil, err
	}
	return ui.JSON{Value: ui.Plots{
		"bytes": plot(points, missing, ui.BytesPerSecond, []string{"In", "Out"},
			func(p status.TopicPoint) []float32 { return []float32{p.BytesIn, p.BytesOut} }),
		"records": plot(points, missing, ui.PerSecond, []string{"In", "Out"},
			func(p status.TopicPoint) []float32 { return []float32{p.RecordsIn, p.RecordsOut} }),
	}}, nil
}

// queuePlots is the source of the plots on a queue's page.
func queuePlots(r *ui.Request, t topic) (ui.Response, error) {
	points, missing, err := readHistory(r, t, status.QueueCall, r.Period().Length)
	if err != nil {
		return nil, err
	}
	gap := float32(math.NaN())
	for i, p := range points {
		if p.Unknown {
			points[i] = status.QueuePoint{Time: p.Time, Ready: gap, Locked: gap, Retrying: gap, Delayed: gap, Delivered: gap, Accepted: gap, Failed: gap}
		}
	}
	return ui.JSON{Value: ui.Plots{
		"depth": plot(points, missing, ui.Count, []string{"Ready", "Locked", "Retrying", "Delayed"},
			func(p status.QueuePoint) []float32 { return []float32{p.Ready, p.Locked, p.Retrying, p.Delayed} }),
		"rates": plot(points, missing, ui.PerSecond, []string{"Delivered", "Accepted", "Failed"},
			func(p status.QueuePoint) []float32 { return []float32{p.Delivered, p.Accepted, p.Failed} }),
	}}, nil
}

// plot returns a line for each name. The function values returns those of a point in the same order.
func plot[P status.Point[P]](points []P, missing string, unit ui.Unit, names []string, values func(P) []float32) ui.Plot {
	p := ui.Plot{Unit: unit}
	for _, name := range names {
		p.Series = append(p.Series, ui.Series{Name: name})
	}
	for _, point := range points {
		p.Times = append(p.Times, point.Unix())
		for i, v := range values(point) {
			p.Series[i].Values = append(p.Series[i].Values, float64(v))
		}
	}
	if missing != "" {
		p.Note = "Without " + missing
	}
	return p
}
