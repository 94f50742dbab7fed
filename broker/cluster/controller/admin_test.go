package controller_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/election"
	"millrace/replication/isr"
)

func (c *cluster) handle(req kmsg.Request) kmsg.Response {
	c.t.Helper()
	resp, err := c.Handle(server.Client{}, req)
	if err != nil {
		c.t.Errorf("%T: %v", req, err)
		return req.ResponseKind()
	}
	roundTrip(c.t, resp, req.ResponseKind())
	return resp
}

// expectElection requests an election for the partitions of a topic, or for all if name is "". want lists the error
// code of each partition in the response.
func (c *cluster) expectElection(electionType int8, timeoutMs int32, name string, partitions []int32, want ...int16) {
	c.t.Helper()
	req := &kmsg.ElectLeadersRequest{Version: 2, ElectionType: electionType, TimeoutMillis: timeoutMs}
	if name != "" {
		req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: name, Partitions: partitions}}
	}
	var got []int16
	for _, t := range c.handle(req).(*kmsg.ElectLeadersResponse).Topics {
		for _, p := range t.Partitions {
			got = append(got, p.ErrorCode)
		}
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("election of type %d for %q %v: errors %v, want %v", electionType, name, partitions, got, want)
	}
}

func TestElectPreferredLeaders(t *testing.T) {
	c := openCluster(t, 3, nil)
	c.createOn("t", []int32{2, 3, 1})
	c.createOn("other", []int32{1})
	c.expectElection(0, 0, "t", []int32{0, 1, -1}, 84, 3, 3)
	c.expectElection(0, 0, "none", []int32{0}, 3)
	c.expectElection(2, 0, "t", []int32{0}, 42)
	c.start(2)
	c.expectElection(0, 0, "", nil, 80)
	c.must(c.AlterPartitions([]election.Proposal{c.proposal("t", 0, 1, 2, 3)}))
	c.expectElection(0, 0, "t", []int32{0, 0}, 0, 0)
	c.expect("t", "leader=2 isr=[2 3 1] elr=[]")
	c.expectElection(0, 0, "", nil)
}

func TestElectUncleanLeaderWaitsForTheResult(t *testing.T) {
	c := openCluster(t, 3, nil)
	c.createOn("t", []int32{2, 3}, "durability", "async")
	c.expectElection(1, 0, "t", []int32{0}, 84)
	c.kill(2, 3)
	c.expectElection(1, 0, "t", []int32{0}, 83)
	c.start(2, 3)
	c.expect("t", "leader=-1 isr=[] elr=[]")
	c.expectElection(1, 1, "t", []int32{0}, 7)
	queries := slices.Concat(c.heartbeat(2), c.heartbeat(3))
	c.report(queries[1:], 9)
	reported := make(chan error)
	go func() { // the election is under way, so the request below either waits for it or finds it ended
		report := election.LogReport{LogQuery: queries[0], BrokerEpoch: c.member(2).Epoch, Summary: isr.Summary{EndOffset: 8}}
		reported <- c.ReportLogs([]election.LogReport{report})
	}()
	c.handle(&kmsg.ElectLeadersRequest{Version: 2, ElectionType: 1, TimeoutMillis: 60_000})
	c.expect("t", "leader=3 isr=[3] elr=[]")
	c.must(<-reported)
}

func TestUnregisterBroker(t *testing.T) {
	c := openCluster(t, 3, nil)
	c.createOn("t", []int32{2, 3})
	old := c.member(2)
	r := c.handle(&kmsg.UnregisterBrokerRequest{BrokerID: 2}).(*kmsg.UnregisterBrokerResponse)
	c.check("registered", r.ErrorCode, r.ErrorMessage, 0, "")
	c.expect("t", "leader=3 isr=[3] elr=[]")
	r = c.handle(&kmsg.UnregisterBrokerRequest{BrokerID: 2}).(*kmsg.UnregisterBrokerResponse)
	c.check("unknown", r.ErrorCode, r.ErrorMessage, 102, "Broker ID 2 is not currently registered")
	if _, _, err := c.BrokerHeartbeat(election.Heartbeat{ID: 2, Epoch: old.Epoch}); !errors.Is(err, election.ErrStaleBrokerEpoch) {
		t.Errorf("heartbeat of the unregistered broker: %v", err)
	}
	c.start(2)
	c.expect("t", "leader=3 isr=[3] elr=[]")
}

func TestTheOnlyNodeCannotBeUnregistered(t *testing.T) {
	c := openCluster(t, 1, nil)
	c.createOn("t", []int32{1})
	r := c.handle(&kmsg.UnregisterBrokerRequest{BrokerID: 1}).(*kmsg.UnregisterBrokerResponse)
	c.check("only node", r.ErrorCode, r.ErrorMessage, 42, "Broker 1 is the only node of the cluster and cannot be unregistered.")
	c.expect("t", "leader=1 isr=[1] elr=[]")
}

func (c *cluster) updateFeature(name string, level int16, upgradeType int8, validateOnly bool, wantReason string) {
	c.t.Helper()
	r := c.handle(&kmsg.UpdateFeaturesRequest{Version: 1, ValidateOnly: validateOnly, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: name, MaxVersionLevel: level, UpgradeType: upgradeType},
	}}).(*kmsg.UpdateFeaturesResponse)
	if wantReason == "" {
		c.check(name, r.ErrorCode, r.ErrorMessage, 0, "")
		return
	}
	c.check(name, r.ErrorCode, r.ErrorMessage, 95, fmt.Sprintf(
		"The update failed for all features since the following feature had an error: Invalid update version %d for feature %s. %s", level, name, wantReason))
}

func TestUpdateFeatures(t *testing.T) {
	const name, level = meta.MetadataVersion, meta.MetadataLevel
	c := openCluster(t, 1, nil)
	c.must(c.store.Commit(func(*meta.Image) ([]meta.Change, error) { // as in a log that Kafka wrote
		return []meta.Change{&meta.FeatureLevelRecord{Name: name, Level: level - 1}, &meta.FeatureLevelRecord{Name: "x", Level: 1}}, nil
	}))
	c.updateFeature(name, level, 0, false, "The controller does not support the given upgrade type.")
	c.updateFeature(name, -1, 2, false, "A feature version cannot be less than 0.")
	c.updateFeature(name, level+1, 1, false, fmt.Sprint("Local controller 1 only supports versions ", level))
	c.updateFeature(name, level, 2, false, "Can't downgrade to a newer version.")
	c.updateFeature("y", 1, 1, false, "Local controller 1 does not support this feature.")
	c.updateFeature("x", 0, 1, false, "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")
	_, err := c.RegisterBroker(c.registration(2), meta.BrokerInfo{Features: append(ofLevel(meta.HighestLevel).Features, meta.BrokerFeature{Name: name, Min: 7, Max: 9})})
	c.must(err)
	c.updateFeature(name, level, 1, false, "Broker 2 only supports versions 7-9")
	c.start(2)
	c.updateFeature(name, level, 1, true, "")
	if got := c.image().Features[name]; got != level-1 {
		t.Errorf("level is %d after validation only", got)
	}
	c.updateFeature(name, level, 1, false, "")
	c.updateFeature("x", 0, 2, false, "")
	if got := c.image().Features; got[name] != level || got["x"] != 0 {
		t.Errorf("features are %v", got)
	}
}

func TestInactiveControllerWritesNothing(t *testing.T) {
	c := openCluster(t, 1, nil)
	c.mustCreate(topic("t", 1, 1))
	c.Close()
	version := c.image().Version
	_, register := c.RegisterBroker(c.registration(2), meta.BrokerInfo{})
	_, _, heartbeat := c.BrokerHeartbeat(election.Heartbeat{ID: 1, Epoch: c.member(1).Epoch})
	_, allocate := c.AllocateProducerIDs(c.member(1), 1, -1)
	_, ensure := c.EnsureInternal(meta.ConsumerOffsets, 1, nil)
	_, handle := c.Handle(server.Client{}, kmsg.NewPtrDeleteTopicsRequest())
	for i, err := range []error{register, heartbeat, allocate, ensure, handle, c.AlterPartitions(nil), c.ReportLogs(nil), c.AssignDirectories(c.member(1), nil)} {
		if !errors.Is(err, meta.ErrNotController) {
			t.Errorf("call %d returned %v", i, err)
		}
	}
	r := c.create(topic("u", 1, 1))[0]
	c.check("create", r.ErrorCode, r.ErrorMessage, 41, "This node is not the active controller.")
	if c.image().Version != version || c.Stats().Active || strings.Contains(c.output.take(), "ERROR") {
		t.Error("the controller is still active, or has logged an error")
	}
}
