package election

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"millrace/replication/isr"
)

// This file interprets the faults that running brokers report in their heartbeats: unwritable log dirs, cut links
// between brokers, and metadata that does not advance. The first two make a broker's replicas less fit to lead
// (fitness.go). A broker whose metadata stands still for long is fenced.

// Condition is what a running broker reports about itself in each heartbeat. The zero value is healthy.
type Condition struct {
	// UnwritableDirs lists the log dirs that are stalled, slow or full.
	UnwritableDirs []UUID
	// Unreachable lists the active brokers to which the broker cannot connect, or from which it gets no answer.
	Unreachable []isr.BrokerID
	// MetadataLag is how long the broker's metadata has been behind the controller's; see isr.Lease.
	MetadataLag time.Duration
}

// HasFault reports whether the controller may soon have to act on the condition. A metadata lag counts as a fault once
// it has reached the session timeout.
func (c Condition) HasFault(sessionTimeout time.Duration) bool {
	return len(c.UnwritableDirs) > 0 || len(c.Unreachable) > 0 || c.MetadataLag >= sessionTimeout
}

// link is a pair of brokers, the lower ID first. It has no direction, because it is unusable as soon as either broker
// cannot reach the other: followers connect to leaders, and leaders and coordinators connect to each other.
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
	cut map[link]bool // the links that count as cut; all values are true
	// demoted has at least one end of each cut link. If these brokers lead nothing, all leaders and coordinators reach
	// each other, which transactions and share groups need.
	demoted []isr.BrokerID

	// A newly reported link counts as cut only after a wait, in which further reports are collected (updateConnectivity).
	collecting      bool          // such a wait is in progress
	collectingSince time.Duration // when the wait began
}

// reportedLinks returns the links between active brokers that one of their ends reports as cut.
func (d *draft) reportedLinks() map[link]bool {
	var reported map[link]bool
	for b := range d.st.Brokers() {
		s := d.session(b.ID)
		for _, id := range s.condition.Unreachable {
			bothActive := b.Status == Active && id != b.ID && d.broker(id).Status == Active
			if !bothActive {
				continue
			}
			// Skip an outdated report. If b had not yet applied the latest change to the other broker's registration, the
			// report may be about the time before that broker became active.
			hasSeenChange := s.nextMetadataOffset >= d.session(id).lastChangeEndOffset
			if !hasSeenChange {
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

// updateConnectivity brings the set of cut links up to date with the reports, and reports whether the set has changed. A
// link that is no longer reported is restored at once. New links count only after a third of the session timeout,
// because the reports about one fault come in the heartbeats of several brokers.
func (d *draft) updateConnectivity() bool {
	c := &d.links
	reported := d.reportedLinks()
	isNew := func(l link, _ bool) bool { return !c.cut[l] }
	known := maps.Clone(reported) // the reported links that already count as cut
	maps.DeleteFunc(known, isNew)
	cut := reported // the links that count as cut from now on
	switch {
	case len(known) == len(reported): // no link is new
		c.collecting = false
	case !c.collecting: // the first new link starts the wait
		c.collecting, c.collectingSince = true, d.now
		cut = known
	case d.now-c.collectingSince < d.timeouts.Session/3: // still waiting
		cut = known
	default: // the wait is over, so the new links count too
		c.collecting = false
	}
	if maps.Equal(c.cut, cut) {
		return false
	}
	c.cut = cut
	c.demoted = d.coverLinks(cut)
	return true
}

// coverLinks returns a small set of brokers that includes an end of each link: a greedy vertex cover. These brokers will
// give up their leaderships. It repeatedly takes the broker with the most remaining links, and among equals the one that
// leads the fewest partitions. A broker that has already given up its leaderships is therefore chosen again, also by a
// later controller, and the leaderships do not move back.
func (d *draft) coverLinks(links map[link]bool) (cover []isr.BrokerID) {
	if len(links) == 0 {
		return nil
	}
	ledPartitions := map[isr.BrokerID]int{}
	for p := range d.st.PartitionsWhere(ledBy(endsOf(links)...)) {
		ledPartitions[p.Leader]++
	}
	for uncovered := maps.Clone(links); len(uncovered) > 0; {
		degree := map[isr.BrokerID]int{} // the number of uncovered links at each broker
		for l := range uncovered {
			degree[l[0]]++
			degree[l[1]]++
		}
		chosen := slices.MaxFunc(slices.Collect(maps.Keys(degree)), func(a, b isr.BrokerID) int {
			return cmp.Or(
				cmp.Compare(degree[a], degree[b]),               // the most links
				cmp.Compare(ledPartitions[b], ledPartitions[a]), // then the fewest partitions
				cmp.Compare(a, b),                               // then the highest ID
			)
		})
		cover = append(cover, chosen)
		maps.DeleteFunc(uncovered, func(l link, _ bool) bool { return l[0] == chosen || l[1] == chosen })
	}
	return cover
}

// Unwritable reports whether all log dirs of a broker are stalled, slow or full. The caller uses it to place new
// partitions.
func (c *Controller) Unwritable(b Broker) bool {
	s := c.sessions[b.ID]
	if s == nil || len(s.condition.UnwritableDirs) == 0 {
		return false
	}
	writable := without(b.LogDirs, s.condition.UnwritableDirs...)
	return len(writable) == 0
}

// lagsAlone reports whether b must be fenced because its metadata has stood still for too long while at least half of
// the active brokers keep up. If most of them lag, as after a very large change, fencing them would only add an outage.
// A broker keeps up if its lag is below half of the limit.
func (d *draft) lagsAlone(b Broker) bool {
	limit := d.timeouts.maxMetadataLag()
	if b.Status != Active || d.session(b.ID).condition.MetadataLag < limit {
		return false
	}
	balance := 0 // the active brokers that keep up, minus those that lag
	for other := range d.st.Brokers() {
		if other.Status != Active {
			continue
		}
		if d.session(other.ID).condition.MetadataLag < limit/2 {
			balance++
		} else {
			balance--
		}
	}
	return balance >= 0
}
