package cluster

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/health"
	"millrace/tools/web/console/ui"
)

// line is one series of a plot of samples.
type line struct {
	name  string
	value func(*status.Sample) float64
}

func plot(samples []status.Sample, unit ui.Unit, lines ...line) ui.Plot {
	p := ui.Plot{Unit: unit}
	for _, s := range samples {
		p.Times = append(p.Times, s.Time)
	}
	for _, l := range lines {
		values := make(ui.Values, len(samples))
		for i := range samples {
			values[i] = l.value(&samples[i])
		}
		p.Series = append(p.Series, ui.Series{Name: l.name, Values: values})
	}
	return p
}

// latency returns seconds, or a gap for an interval without requests.
func latency(l status.Latency, ms float64) float64 {
	if l.Requests == 0 {
		return math.NaN()
	}
	return ms / 1000
}

func trafficPlots(samples []status.Sample) ui.Plots {
	return ui.Plots{
		"throughput": plot(samples, ui.BytesPerSecond,
			line{"In", func(s *status.Sample) float64 { return s.BytesIn }},
			line{"Out", func(s *status.Sample) float64 { return s.BytesOut }}),
		"latency": plot(samples, ui.Seconds,
			line{"Produce p50", func(s *status.Sample) float64 { return latency(s.Produce, s.Produce.P50) }},
			line{"Produce p99", func(s *status.Sample) float64 { return latency(s.Produce, s.Produce.P99) }},
			line{"Fetch p99", func(s *status.Sample) float64 { return latency(s.Fetch, s.Fetch.P99) }}),
	}
}

func historyQuery(r *ui.Request) status.Query {
	period := r.Period()
	return status.Query{History: period.Length, Step: period.Step}
}

func clusterPlots(r *ui.Request) (ui.Response, error) {
	nodes, err := health.FetchStatus(r.Context(), r.Client(), historyQuery(r))
	if err != nil {
		return nil, err
	}
	var silent []string
	for _, n := range nodes.Nodes {
		if n.Error != "" {
			silent = append(silent, fmt.Sprint("broker ", n.ID))
		}
	}
	plots := trafficPlots(nodes.History())
	if len(silent) > 0 { // a broker keeps its own history, so the past looks lower too
		for key, p := range plots {
			p.Note = "Without " + strings.Join(silent, ", ")
			plots[key] = p
		}
	}
	return ui.JSON{Value: plots}, nil
}

func brokerPlots(r *ui.Request) (ui.Response, error) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 31)
	if err != nil {
		return nil, unknownBroker(r.PathValue("id"))
	}
	node, err := health.FetchNodeStatus(r.Briefly(), r.Client().Broker(int(id)), historyQuery(r))
	if err != nil {
		return nil, err
	}
	plots := trafficPlots(node.History)
	plots["phases"] = plot(node.History, ui.Seconds,
		line{"Queue", func(s *status.Sample) float64 { return latency(s.Produce, s.Produce.Queue) }},
		line{"Disk", func(s *status.Sample) float64 { return latency(s.Produce, s.Produce.Disk) }},
		line{"Replication", func(s *status.Sample) float64 { return latency(s.Produce, s.Produce.Replication) }},
		line{"Send", func(s *status.Sample) float64 { return latency(s.Produce, s.Produce.Send) }})
	plots["requests"] = plot(node.History, ui.PerSecond,
		line{"Requests", func(s *status.Sample) float64 { return s.Requests }},
		line{"Errors", func(s *status.Sample) float64 { return s.Errors }})
	used := func(s *status.Sample) float64 { return 100 * s.CPU / node.UsableCores() }
	plots["cpu"] = plot(node.History, ui.Percent, line{"Of all cores", used})
	plots["memory"] = plot(node.History, ui.Bytes,
		line{"Resident", func(s *status.Sample) float64 { return float64(s.RSSBytes) }},
		line{"Of that, cached records", func(s *status.Sample) float64 { return float64(s.CacheBytes) }})
	return ui.JSON{Value: plots}, nil
}
