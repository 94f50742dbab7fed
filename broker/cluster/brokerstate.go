package cluster

import (
	"slices"

	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment/invariant"
)

// phase is where a broker process is in its life.
type phase uint8

const (
	phaseNew      phase = iota // no heartbeats yet
	phaseFenced                // the published metadata does not show the broker as active
	phaseActive                // it does
	phaseStopping              // the broker asks to shut down
	phaseStopped               // the controller has agreed
	phaseReplaced              // the registration is gone, or belongs to another process
)

var phaseTransitions = invariant.Transitions[phase]{
	phaseNew:      {phaseFenced, phaseStopped},
	phaseFenced:   {phaseActive, phaseStopping, phaseReplaced},
	phaseActive:   {phaseFenced, phaseStopping, phaseReplaced},
	phaseStopping: {phaseStopped, phaseReplaced},
}

// sendsHeartbeats reports whether the broker has a session to keep.
func (p phase) sendsHeartbeats() bool {
	return p == phaseFenced || p == phaseActive || p == phaseStopping
}

// brokerState is the logic of a Lifecycle, without goroutines, clock or I/O. Its methods are events.
type brokerState struct {
	self  isr.Member
	phase phase
	// nextOffset follows the last record that all subscribers have seen, and brokers are the registrations there.
	nextOffset int64
	brokers    []meta.Node
}

// start begins the heartbeats of a registration.
func (s *brokerState) start(self isr.Member) {
	if s.phase == phaseNew {
		s.self = self
		phaseTransitions.Move(&s.phase, phaseFenced)
	}
}

// published takes a version of the metadata that is not older than the registration. It reports whether a heartbeat
// should be sent at once: the controller waits for a fenced or stopping broker to catch up, and a change of any broker's
// status can start elections, whose queries come with the reply.
func (s *brokerState) published(version int64, brokers []meta.Node) (heartbeatNow bool) {
	if !s.phase.sendsHeartbeats() {
		return false
	}
	changed := !slices.EqualFunc(s.brokers, brokers, func(a, b meta.Node) bool { return a.Epoch == b.Epoch && a.Status == b.Status })
	s.nextOffset, s.brokers = version+1, brokers
	own := slices.IndexFunc(brokers, func(n meta.Node) bool { return n.ID == s.self.ID && n.Epoch == s.self.Epoch })
	switch {
	case own < 0:
		s.replaced()
		return false
	case s.phase == phaseFenced && brokers[own].Status == election.Active:
		phaseTransitions.Move(&s.phase, phaseActive)
	case s.phase == phaseActive && brokers[own].Status != election.Active:
		phaseTransitions.Move(&s.phase, phaseFenced)
	}
	return changed || s.phase != phaseActive
}

// heartbeat returns the next heartbeat, without the failed log dirs.
func (s *brokerState) heartbeat() election.Heartbeat {
	return election.Heartbeat{ID: s.self.ID, Epoch: s.self.Epoch, NextMetadataOffset: s.nextOffset, WantShutdown: s.phase == phaseStopping}
}

// answered takes the status in the reply to a heartbeat.
func (s *brokerState) answered(status election.Status) {
	if s.phase == phaseStopping && status == election.Stopped {
		phaseTransitions.Move(&s.phase, phaseStopped)
	}
}

// shutDown begins a controlled shutdown. A broker that has never sent a heartbeat has nothing to hand over.
func (s *brokerState) shutDown() {
	switch s.phase {
	case phaseNew:
		phaseTransitions.Move(&s.phase, phaseStopped)
	case phaseFenced, phaseActive:
		phaseTransitions.Move(&s.phase, phaseStopping)
	}
}

// replaced reports that the controller no longer knows the broker's epoch.
func (s *brokerState) replaced() {
	if s.phase.sendsHeartbeats() {
		phaseTransitions.Move(&s.phase, phaseReplaced)
	}
}
