package election

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"millrace/replication/isr"
)

// Condition is what a running broker reports about itself in each heartbeat. The zero value is healthy.
type Condition struct {
	// UnwritableDirs lists the log dirs that are stalled, slow or full.
	UnwritableDirs []UUID
	// Unreachable lists the active brokers to which the broker cannot connect, or from which it gets no answer.
	Unreachable []isr.BrokerID
	// MetadataLag is how long the broker's metadata has been behind the controller's; see isr.Lease.
	MetadataLag time.Duration
}

// HasFault reports whether the controller may soon have to act on the condition, with the given session timeout.
func (c Condition) HasFault(session time.Duration) bool {
	return len(c.UnwritableDirs) > 0 || len(c.Unreachable) > 0 || c.MetadataLag >= session
}

// link is a pair of brokers, the lower ID first. Reports have a direction, but either one makes the link unusable:
// followers connect to leaders, and leaders and coordinators connect to each other.
type link [2]isr.BrokerID

func linkBetween(a, b isr.BrokerID) link { return link{min(a, b), max(a, b)} }

// endsOf returns the brokers at the ends of the links, each once.
func endsOf(links map[link]bool) (ends []isr.BrokerID) {
	for l := range links {
		ends = append(ends, l[:]...)
	}
	slices.Sort(ends)
	return slices.Compact(ends)
}

// connectivity is what the controller knows about the links between the active brokers.
type connectivity struct {
	cut map[link]bool
	// demoted has at least one end of each cut link. If these brokers lead nothing, all leaders and coordinators reach
	// each other, which transactions and share groups need.
	demoted []isr.BrokerID
	// newSince is when a link was first reported that is not in cut yet. It is valid while collecting is set.
	newSince   time.Duration
	collecting bool
}

// reportedLinks returns the links that active brokers report as cut. It leaves out a report that may be about the
// time before the other broker became active.
func (d *draft) reportedLinks() map[link]bool {
	var reported map[link]bool
	for b := range d.st.Brokers() {
		s := d.session(b.ID)
		for _, id := range s.condition.Unreachable {
			if b.Status != Active || id == b.ID || d.broker(id).Status != Active || s.nextOffset < d.session(id).changedBefore {
				continue
			}
			if reported == nil {
				reported = map[link]bool{}
			}
			reported[linkBetween(b.ID, id)] = true
		}
	}
	return reported
}

// updateConnectivity takes over the reported links, and reports whether they have changed. The reports about one fault
// come in several heartbeats, so new links count only after a third of the session timeout.
func (d *draft) updateConnectivity() bool {
	c := &d.links
	reported := d.reportedLinks()
	isNew := func(l link, _ bool) bool { return !c.cut[l] }
	known := maps.Clone(reported)
	maps.DeleteFunc(known, isNew)
	switch {
	case len(known) == len(reported):
		c.collecting = false
	case !c.collecting:
		c.collecting, c.newSince = true, d.now
		reported = known
	case d.now-c.newSince < d.timeouts.Session/3:
		reported = known
	default:
		c.collecting = false
	}
	if maps.Equal(c.cut, reported) {
		return false
	}
	c.cut = reported
	c.demoted = d.coverLinks(reported)
	return true
}

// coverLinks returns a small set of brokers that includes an end of each link. It repeatedly takes the broker with the
// most remaining links, and among equals the one that leads the fewest partitions. So a later choice, also by another
// controller, does not move the leaderships back.
func (d *draft) coverLinks(links map[link]bool) (cover []isr.BrokerID) {
	if len(links) == 0 {
		return nil
	}
	leads := map[isr.BrokerID]int{}
	for p := range d.st.PartitionsWhere(ledBy(endsOf(links)...)) {
		leads[p.Leader]++
	}
	for open := maps.Clone(links); len(open) > 0; {
		degree := map[isr.BrokerID]int{}
		for l := range open {
			degree[l[0]]++
			degree[l[1]]++
		}
		worst := slices.MaxFunc(slices.Collect(maps.Keys(degree)), func(a, b isr.BrokerID) int {
			return cmp.Or(cmp.Compare(degree[a], degree[b]), cmp.Compare(leads[b], leads[a]), cmp.Compare(a, b))
		})
		cover = append(cover, worst)
		maps.DeleteFunc(open, func(l link, _ bool) bool { return l[0] == worst || l[1] == worst })
	}
	return cover
}

// Unwritable reports whether all log dirs of a broker are stalled, slow or full.
func (c *Controller) Unwritable(b Broker) bool {
	s := c.sessions[b.ID]
	return s != nil && len(s.condition.UnwritableDirs) > 0 && len(without(b.LogDirs, s.condition.UnwritableDirs...)) == 0
}

// lagsAlone reports whether b's metadata has stood still for too long while at least half of the active brokers keep
// up. If most of them lag, as after a very large change, fencing them would only add an outage.
func (d *draft) lagsAlone(b Broker) bool {
	limit := d.timeouts.maxMetadataLag()
	if b.Status != Active || d.session(b.ID).condition.MetadataLag < limit {
		return false
	}
	balance := 0 // the active brokers that keep up, minus those that lag
	for other := range d.st.Brokers() {
		switch {
		case other.Status != Active:
		case d.session(other.ID).condition.MetadataLag < limit/2:
			balance++
		default:
			balance--
		}
	}
	return balance >= 0
}
