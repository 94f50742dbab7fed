package status

import (
	"slices"
	"time"
)

const (
	// maxTopics and maxGroups bound what a node keeps.
	maxTopics = 100
	maxGroups = 200
	// maxGroupHistories is the number of groups whose history a response has.
	maxGroupHistories = 20
)

// reading is everything that is known about a node at one time.
type reading struct {
	Counters
	at       time.Time
	cpu      time.Duration
	rssBytes int64
}

// history turns readings into samples, and keeps those of the last hour. It has no clock and no lock.
type history struct {
	last    reading
	samples []Sample // the oldest first
	disks   []Disk   // only their rates and latencies
	topics  []Topic
	groups  []Group // the highest lag first
}

// record adds the sample for the time since the last reading, in which the given topics had traffic.
func (h *history) record(r reading, topics []Topic) {
	seconds := r.at.Sub(h.last.at).Seconds()
	rate := func(now, earlier int64) float64 { return round(float64(now-earlier) / seconds) }
	s := Sample{
		Time:     r.at.Truncate(Interval).Unix(),
		Requests: rate(r.Requests, h.last.Requests), Errors: rate(r.Errors, h.last.Errors),
		Produce: r.Produce.latencySince(h.last.Produce, seconds), Fetch: r.Fetch.latencySince(h.last.Fetch, seconds),
		Connections: r.Connections, CPU: round((r.cpu - h.last.cpu).Seconds() / seconds), RSSBytes: r.rssBytes, CacheBytes: r.CacheBytes,
	}
	for _, t := range topics {
		s.add(Sample{BytesIn: t.BytesIn, BytesOut: t.BytesOut, RecordsIn: t.RecordsIn})
	}
	h.disks = h.disks[:0]
	for i, d := range r.Disks {
		writes := d.Writes.Since(h.last.Disks[i].Writes)
		h.disks = append(h.disks, Disk{
			Written: rate(d.WrittenBytes, h.last.Disks[i].WrittenBytes), Writes: round(float64(writes.Count()) / seconds),
			FlushP50: quantileMs(writes, 0.5), FlushP99: quantileMs(writes, 0.99),
			WriterBusy: round(min((d.WriterBusy-h.last.Disks[i].WriterBusy).Seconds()/seconds, 1)),
		})
		s.add(Sample{FlushP99: h.disks[i].FlushP99, WriterBusy: h.disks[i].WriterBusy})
	}
	h.last, h.topics = r, slices.Clone(topics[:min(len(topics), maxTopics)])
	h.samples = appendRecent(h.samples, s)
}

// recordLag adds a point to the history of the groups with most lag, and forgets all others. A negative lag is unknown: such a
// group keeps its last lag, and gets no point.
func (h *history) recordLag(at time.Time, groups []Group) {
	known := make(map[string]Group, len(h.groups))
	for _, g := range h.groups {
		known[g.Name] = g
	}
	h.groups = h.groups[:0]
	for _, g := range groups {
		if old, ok := known[g.Name]; ok && g.Lag < 0 {
			h.groups = append(h.groups, old)
		}
	}
	slices.SortFunc(groups, highestLagFirst)
	for _, g := range groups[:min(len(groups), maxGroups-len(h.groups))] {
		if g.Lag >= 0 {
			g.History = appendRecent(known[g.Name].History, LagPoint{at.Truncate(LagInterval).Unix(), g.Lag})
			h.groups = append(h.groups, g)
		}
	}
	slices.SortFunc(h.groups, highestLagFirst)
}

// timed is an element of a history.
type timed interface{ Unix() int64 }

// Unix returns the time of the sample.
func (s Sample) Unix() int64 { return s.Time }

// Unix returns the time of the point.
func (p LagPoint) Unix() int64 { return p.Time }

// appendRecent appends x, and removes the elements that are older than Retention or, after the clock was set back, not older than x.
func appendRecent[T timed](all []T, x T) []T {
	all = all[:len(all)-len(after(all, x.Unix()-1))]
	return append(after(all, x.Unix()-int64(Retention.Seconds())), x)
}

// after returns the elements that are later than a Unix time.
func after[T timed](all []T, unix int64) []T {
	i, _ := slices.BinarySearchFunc(all, unix+1, func(x T, t int64) int { return int(x.Unix() - t) })
	return all[i:]
}

// report fills in what the history knows. The result shares no memory with h.
func (h *history) report(n *Node, q Query) {
	n.Now = Sample{Connections: h.last.Connections, RSSBytes: h.last.rssBytes, CacheBytes: h.last.CacheBytes}
	if len(h.samples) > 0 {
		n.Now = h.samples[len(h.samples)-1]
	}
	from, step := n.Now.Time-int64(q.History.Seconds()), int64(max(q.Step.Truncate(Interval), Interval).Seconds())
	n.History = mergeSteps(after(h.samples, from), step)
	for i, d := range h.disks {
		disk := &n.Disks[i]
		disk.Written, disk.Writes = d.Written, d.Writes
		disk.FlushP50, disk.FlushP99 = d.FlushP50, d.FlushP99
		disk.WriterBusy = d.WriterBusy
	}
	n.Topics = slices.Clone(h.topics)
	for _, g := range h.groups {
		if q.Group == "" || q.Group == g.Name {
			n.Groups = append(n.Groups, Group{Name: g.Name, Lag: g.Lag, History: slices.Clone(after(g.History, from))})
		}
	}
}

// mergeSteps returns a sample for each multiple of step, in seconds. The last step is left out until it is complete.
func mergeSteps(samples []Sample, step int64) (merged []Sample) {
	for len(samples) > 0 {
		end := (samples[0].Time + step - 1) / step * step
		if end > samples[len(samples)-1].Time {
			break
		}
		rest := after(samples, end)
		s := Mean(samples[:len(samples)-len(rest)])
		s.Time, samples = end, rest
		merged = append(merged, s)
	}
	return merged
}
