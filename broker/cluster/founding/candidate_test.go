package founding

import (
	"errors"
	"strings"
	"testing"

	"millrace/broker/base/config"
)

func TestAWaitingNodeSaysWhatIsMissing(t *testing.T) {
	both := []config.Voter{{ID: 1, Address: "a"}, {ID: 2, Address: "b"}}
	self := Statement{Process: "self", NodeID: 1, ClusterID: "formatted"}
	me, down := Answer{Statement: &self}, Answer{Err: errors.New("no such host")}
	other := func(s Statement) Answer { s.Process = "other"; return Answer{Statement: &s} }
	ready := other(Statement{NodeID: 2, Voters: both})
	for _, c := range []struct {
		a, b   Answer
		former []string
		want   string
	}{
		{me, down, nil, "do not answer: b (no such host)"},
		{down, ready, nil, "do not answer: a"},
		{ready, ready, nil, "no listed address leads to this node"},
		{me, me, nil, "might lead other nodes to themselves"},
		{me, other(Statement{NodeID: 1}), nil, "a and b both have node.id 1"},
		{me, other(Statement{NodeID: NoNodeID}), nil, "the node at b has no node.id"},
		{me, other(Statement{NodeID: 2, ClusterID: "another"}), nil, "has the cluster ID formatted, but the one at b has another"},
		{me, other(Statement{NodeID: 2, Obstacle: "c is down"}), nil, "node 2 at b is not ready: c is down"},
		{me, other(Statement{NodeID: 2, Voters: append(both, config.Voter{ID: 3, Address: "c"})}), nil, "node 2 at b lists [1 2 3]"},
		{me, other(Statement{NodeID: 2, Voters: []config.Voter{{ID: 1, Address: "twin"}, both[1]}}), nil, "has node 1 at twin"},
		{me, ready, []string{"b", "broker"}, "further members, which do not answer: broker"},
		{Answer{Member: &Cluster{ID: "x"}}, Answer{Member: &Cluster{ID: "y"}}, nil, "a belongs to the cluster x, but b to the cluster y"},
	} {
		candidate := NewCandidate(self, []string{"a", "b"})
		candidate.Remember(Cluster{"old", c.former})
		d := candidate.Decide(map[string]Answer{"a": c.a, "b": c.b, "broker": down, "twin": down}, true)
		if d.Found != nil || d.Join != nil || !strings.Contains(d.Reason, c.want) || d.Remedy == "" {
			t.Errorf("decision %+v, want a wait because %q", d, c.want)
		}
	}
}

func TestALoneNodeFoundsAClusterOnlyAfterTheListeningPeriod(t *testing.T) {
	self := Statement{Process: "self", NodeID: 1}
	c, answers := NewCandidate(self, []string{"a"}), map[string]Answer{"a": {Statement: &self}}
	c.SetAddresses(nil, []string{"a"})
	if d := c.Decide(answers, false); d.Found != nil || c.Statement().Voters != nil {
		t.Errorf("before it has listened: %+v", d)
	}
	if d := c.Decide(answers, true); len(d.Found) != 1 {
		t.Errorf("afterwards: %+v", d)
	}
}

func TestFormattedVotersFoundAClusterUnlessAnotherExistsOrIsAboutTo(t *testing.T) {
	self := Statement{Process: "self", NodeID: 1, Formatted: []int32{1}}
	down := Answer{Err: errors.New("no such host")}
	other := func(s Statement) Answer { s.Process, s.NodeID = "other", 2; return Answer{Statement: &s} }
	for name, c := range map[string]struct {
		formattedID int32
		b           Answer
		former      []string
		want        string // empty: the node founds a cluster
	}{
		"absent server":      {1, down, nil, ""},
		"waiting server":     {1, other(Statement{Voters: []config.Voter{{ID: 1, Address: "a"}, {ID: 2, Address: "b"}}}), nil, ""},
		"member":             {1, Answer{Member: &Cluster{ID: "x"}}, nil, "the cluster x exists at b"},
		"former member":      {1, down, []string{"broker"}, "further members"},
		"standalone too":     {1, other(Statement{Formatted: []int32{2}}), nil, "node 2 at b is not ready"},
		"founder of another": {1, other(Statement{Voters: []config.Voter{{ID: 2, Address: "b"}}}), nil, "node 2 at b lists [2]"},
		"other node ID":      {7, down, nil, "name the voter 7@a, but node 1"},
	} {
		candidate := NewCandidate(self, []string{"a", "b"})
		candidate.UseFormatted([]config.Voter{{ID: c.formattedID, Address: "a"}})
		candidate.Remember(Cluster{"old", c.former})
		d := candidate.Decide(map[string]Answer{"a": {Statement: new(candidate.Statement())}, "b": c.b, "broker": down}, true)
		if (len(d.Found) == 1) != (c.want == "") || !strings.Contains(d.Reason, c.want) {
			t.Errorf("%s: decision %+v, want the reason %q", name, d, c.want)
		}
	}
}
