package top

import (
	"cmp"
	"fmt"
	"slices"

	"millrace/broker/base/metrics/status"
)

// sections are the tables of the overview, the most important first. Each also has a page of its own. Their most important
// columns come first, because a narrow terminal cuts off the last.
var sections = []struct {
	name  string
	table func(*status.Cluster) table
}{{"Nodes", nodes}, {"Latency", latencies}, {"Topics", topics}, {"Groups", groups}, {"Disks", disks}}

// trendWidth is the number of values in a sparkline within a table.
const trendWidth = 18

func nodes(c *status.Cluster) table {
	t := table{headings: []string{"NODE", "IN/s", "OUT/s", "REC/s", "REQ/s", "ERR/s", "CONNS", "CPU", "RSS", "UPTIME", "ADDRESS", "VERSION", "IN"}}
	for _, n := range c.Nodes {
		if n.Error != "" {
			t.add(id(n.ID).in(bad), text(n.Address+": "+n.Error).in(bad))
			continue
		}
		s := n.Now
		trend := sparkline(series(n.History, func(s status.Sample) float64 { return s.BytesIn }), trendWidth)
		t.add(id(n.ID), bytes(s.BytesIn), bytes(s.BytesOut), count(s.RecordsIn), count(s.Requests), count(s.Errors).inIf(s.Errors > 0, warning),
			count(float64(s.Connections)), percent(s.CPU), bytes(float64(s.RSSBytes)), uptime(n.UptimeSeconds), text(n.Address), name(n.Version), text(trend).in(accent))
	}
	return t
}

func latencies(c *status.Cluster) table {
	t := table{headings: []string{"LATENCY", "NODE", "REQ/s", "P50", "P99", "QUEUE", "DISK", "REPL", "SEND", "MOSTLY"}, empty: "no produce or fetch requests now"}
	add := func(api string, node int32, l status.Latency) {
		if l.Requests > 0 {
			t.add(text(api), id(node), count(l.Requests), milliseconds(l.P50), milliseconds(l.P99),
				milliseconds(l.Queue), milliseconds(l.Disk), milliseconds(l.Replication), milliseconds(l.Send), slowestPhase(l))
		}
	}
	for _, n := range c.Nodes {
		add("produce", n.ID, n.Now.Produce)
	}
	for _, n := range c.Nodes {
		add("fetch", n.ID, n.Now.Fetch)
	}
	return t
}

// slowestPhase names the phase in which the requests spent most time, with its share.
func slowestPhase(l status.Latency) cell {
	phases := []cell{number(l.Queue, "queue", 0), number(l.Disk, "disk", 0), number(l.Replication, "repl", 0), number(l.Send, "send", 0)}
	slowest := slices.MaxFunc(phases, func(a, b cell) int { return cmp.Compare(a.value, b.value) })
	if slowest.value == 0 {
		return text("-")
	}
	return text(fmt.Sprintf("%s %s", slowest.text, percent(slowest.value/(l.Queue+l.Disk+l.Replication+l.Send)).text))
}

func topics(c *status.Cluster) table {
	t := table{headings: []string{"TOPIC", "IN/s", "OUT/s", "REC/s"}, empty: "no topic is being written or read now"}
	for _, topic := range c.UserTopics() {
		t.add(name(topic.Name), bytes(topic.BytesIn), bytes(topic.BytesOut), count(topic.RecordsIn))
	}
	return t
}

func groups(c *status.Cluster) table {
	t := table{headings: []string{"GROUP", "LAG", "CHANGE/s", "TREND"}, empty: "no group has committed offsets"}
	for _, g := range c.Groups() {
		change := number(0, "-", 0)
		if n := len(g.History); n > 1 {
			before, last := g.History[n-2], g.History[n-1]
			if change = count(float64(last.Lag-before.Lag) / float64(last.Time-before.Time)); change.value > 0 {
				change.text, change.style = "+"+change.text, warning
			}
		}
		trend := sparkline(series(g.History, func(p status.LagPoint) float64 { return float64(p.Lag) }), trendWidth)
		t.add(name(g.Name), count(float64(g.Lag)), change, text(trend).in(accent))
	}
	return t
}

func disks(c *status.Cluster) table {
	const nearlyFull = 0.9
	t := table{headings: []string{"DISK", "NODE", "USED", "FREE", "WRITE/s", "IOPS", "FLUSH-P50", "FLUSH-P99", "LOG-DIR"}, empty: "no broker reports its disks"}
	for _, n := range c.Nodes {
		for _, d := range n.Disks {
			used := float64(d.TotalBytes-d.FreeBytes) / float64(max(d.TotalBytes, 1))
			t.add(text(d.State).inIf(d.State != "online", bad), id(n.ID), percent(used).inIf(used > nearlyFull, warning), bytes(float64(d.FreeBytes)),
				bytes(d.Written), count(d.Writes), milliseconds(d.FlushP50), milliseconds(d.FlushP99), text(d.Path))
		}
	}
	return t
}
