package cluster

import (
	"testing"

	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/isr"
)

func TestBrokerStateFollowsThePublishedMetadata(t *testing.T) {
	var s brokerState
	s.start(isr.Member{ID: 1, Epoch: 5})
	for version, step := range []struct {
		what         string
		epoch        isr.BrokerEpoch
		own, other   election.Status
		phase        phase
		heartbeatNow bool
	}{
		{"registered", 5, election.Fenced, election.Active, phaseFenced, true},
		{"catching up", 5, election.Fenced, election.Active, phaseFenced, true},
		{"unfenced", 5, election.Active, election.Active, phaseActive, true},
		{"unrelated change", 5, election.Active, election.Active, phaseActive, false},
		{"another broker is fenced", 5, election.Active, election.Fenced, phaseActive, true},
		{"fenced", 5, election.Fenced, election.Fenced, phaseFenced, true},
		{"another process has registered", 9, election.Fenced, election.Fenced, phaseReplaced, false},
		{"that process is unfenced", 9, election.Active, election.Fenced, phaseReplaced, false},
	} {
		now := s.published(int64(version), []meta.Node{{ID: 1, Epoch: step.epoch, Status: step.own}, {ID: 2, Status: step.other}})
		if s.phase != step.phase || now != step.heartbeatNow {
			t.Fatalf("%s: phase %d, heartbeat now %v", step.what, s.phase, now)
		}
	}
}

func TestBrokerStateStopsOnlyWhenTheControllerAgrees(t *testing.T) {
	var s brokerState
	s.start(isr.Member{ID: 1, Epoch: 5})
	s.shutDown()
	s.answered(election.Stopping)
	if !s.heartbeat().WantShutdown {
		t.Fatal("the broker no longer asks to shut down")
	}
	s.answered(election.Stopped)
	if s.phase != phaseStopped {
		t.Errorf("phase %d", s.phase)
	}
}
