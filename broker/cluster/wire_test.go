package cluster

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/cluster/founding"
	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/net/wire/wiretest"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/quorum"
)

// The values of the state machines that the golden messages carry.
var (
	goldenMember       = isr.Member{ID: 1, Epoch: 2}
	goldenPartition    = election.PartitionID{Topic: election.UUID{3, 15: 4}, Index: 5}
	goldenRegistration = election.Registration{
		ID: 6, Incarnation: election.UUID{7}, LogDirs: []election.UUID{{8}}, Replaces: 9, CleanShutdownEpoch: 10,
		Damaged: []election.PartitionID{goldenPartition}, PredecessorExited: true,
	}
	goldenInfo = meta.BrokerInfo{
		Rack:      "rack",
		EndPoints: []meta.BrokerEndPoint{{Name: "INTERNAL", Host: "host", Port: 11, SecurityProtocol: 12}},
		Features:  []meta.BrokerFeature{{Name: "feature", Min: 13, Max: 14}},
		Settings:  map[string]string{"key": "value"},
	}
	goldenHeartbeat = election.Heartbeat{
		ID: 15, Epoch: 16, NextMetadataOffset: 1<<62 + 17, WantShutdown: true, FailedLogDirs: []election.UUID{{18}},
		Condition: election.Condition{UnwritableDirs: []election.UUID{{19}}, Unreachable: []isr.BrokerID{20}, MetadataLag: 21},
	}
	goldenProposal = election.Proposal{Partition: goldenPartition, AlterPartition: isr.AlterPartition{
		Leader: goldenMember, LeaderEpoch: 22, PartitionEpoch: 23, ISR: []isr.Member{{ID: 24, Epoch: 25}}, Reason: "reason",
	}}
	goldenAssignment = election.Assignment{Partition: goldenPartition, Dir: election.UUID{26}}
	goldenQuery      = election.LogQuery{Broker: 27, Partition: goldenPartition, LeaderEpoch: 28}
	goldenReport     = election.LogReport{LogQuery: goldenQuery, BrokerEpoch: 29, Summary: isr.Summary{
		LastEpoch: 30, EndOffset: 31, StoredOffset: 32, HighWatermark: 33, Committed: &isr.Position{Epoch: 34, End: 35},
	}}
	goldenFaults    = []election.ReplicaFault{{Partition: goldenPartition, Damaged: true}, {Repairable: true}}
	goldenPrincipal = server.Principal{Name: "User:alice", Roles: []string{"operators"}, Mechanism: "SCRAM-SHA-256", Delegated: true}
	goldenHistory   = quorum.History{Quorum: 36, Epoch: 37, Index: 38, EntryEpoch: 39, EntryCRC: 40}
)

func goldenRequests() map[string]request {
	forwarded := &kmsg.UnregisterBrokerRequest{BrokerID: 41}
	return map[string]request{
		"catch up":              &catchUpRequest{HighestLevel: 42},
		"register":              &registerRequest{newRegistration(goldenRegistration), newBrokerInfo(goldenInfo)},
		"register, zero items":  &registerRequest{registration{Damaged: []partitionID{{}}}, brokerInfo{EndPoints: []endPoint{{}}, Features: []feature{{}}}},
		"register, empty lists": &registerRequest{newRegistration(election.Registration{Damaged: []election.PartitionID{}}), newBrokerInfo(meta.BrokerInfo{EndPoints: []meta.BrokerEndPoint{}})},
		"heartbeat":             timedHeartbeat(goldenHeartbeat, `{"wall_ms":43}`),
		"alter":                 &alterRequest{[]proposal{newProposal(goldenProposal), {}}},
		"assign":                &assignRequest{member(goldenMember), []assignment{newAssignment(goldenAssignment), {}}},
		"report":                &reportRequest{[]logReport{newLogReport(goldenReport), {}, {Committed: &position{}}}},
		"faults":                &faultsRequest{member(goldenMember), convertAll(goldenFaults, newReplicaFault)},
		"producer IDs":          &producerIDsRequest{Broker: member(goldenMember), Count: 44, Used: 45},
		"internal topic":        &internalTopicRequest{Topic: "topic", Partitions: 46, Overrides: map[string]string{"key": "value"}},
		"auto-create":           &autoCreateRequest{Names: []string{"orders"}, Origin: new(int32(47))},
		"auto-create, origin 0": &autoCreateRequest{Origin: new(int32(0))},
		"admit":                 &admitRequest{NodeID: 48},
		"level":                 &levelRequest{},
		"reach":                 &reachRequest{},
		"conditions":            &conditionsRequest{},
		"authenticator":         &authenticatorRequest{json.RawMessage(`{"ClockSkew":72}`)},
		"settings":              &settingsRequest{NodeID: 73, Settings: map[string]string{"key": "value"}},
		"mirror":                &changeRequest[json.RawMessage]{op: 17, Change: json.RawMessage(`{"name":"","id":""}`)},
		"tier":                  &changeRequest[json.RawMessage]{op: 18, Change: json.RawMessage(`{}`)},
		"HTTP session":          &httpSessionRequest{wiretest.Filled[meta.HTTPSession]()},
		"forward": &forwardRequest{
			Key: int16(kmsg.DeleteTopics), Version: 3, ClientID: "admin", Host: "10.0.0.7", Listener: "CLIENTS", Principal: principal(goldenPrincipal),
			client:  server.Client{ID: "admin", Host: "10.0.0.7", Listener: &server.Listener{Name: "CLIENTS"}, Principal: goldenPrincipal},
			request: &kmsg.DeleteTopicsRequest{Version: 3, TopicNames: []string{"orders"}, TimeoutMillis: 49},
		},
		"forward, zero": &forwardRequest{Key: forwarded.Key(), request: forwarded, client: server.Client{Listener: &server.Listener{}, Principal: server.Anonymous}},
	}
}

func timedHeartbeat(h election.Heartbeat, clock string) *heartbeatRequest {
	q := newHeartbeatRequest(h)
	q.Clock = json.RawMessage(clock)
	return q
}

func goldenReplies() map[string]reply {
	return map[string]reply{
		"all fields": {
			Version: 50, BrokerEpoch: 51, Status: election.Fenced, Queries: []logQuery{newLogQuery(goldenQuery), {}},
			FirstProducerID: 52, Partitions: 53, NodeID: 54, HighestLevel: 55, Connected: []int32{56},
			Conditions: json.RawMessage(`{"node":57}`), Clock: json.RawMessage(`{"time_ms":58}`),
		},
		"zero":        {},
		"mirror":      {Result: json.RawMessage(`{"refused":[{"topic":"orders","message":"message"}]}`)},
		"refusal":     {Refusal: "refusal"},
		"active":      {Status: election.Active},
		"stopping":    {Status: election.Stopping},
		"stopped":     {Status: election.Stopped},
		"forwarded":   {Version: 59, response: &kmsg.DeleteTopicsResponse{Version: 3, ThrottleMillis: 60, Topics: []kmsg.DeleteTopicsResponseTopic{{Topic: new("orders"), ErrorCode: 61}}}},
		"error":       {Version: 62, Error: &remoteError{Message: "message", Sentinels: []string{"Rejected"}, KafkaCode: kerr.PolicyViolation.Code}},
		"error, zero": {Error: &remoteError{}},
	}
}

func goldenInquiries() map[string]inquiry {
	return map[string]inquiry{
		"describe":    {},
		"admit":       {Admit: &admitRequest{NodeID: 63}},
		"claim":       {Claim: &Claim{ClusterID: "cluster", NodeID: 64, Others: []string{"a:1"}, HasLeader: true, History: goldenHistory}},
		"zero fields": {Admit: &admitRequest{}, Claim: &Claim{}},
	}
}

func goldenAnswers() map[string]inquiryReply {
	return map[string]inquiryReply{
		"description": {Description: Description{
			Voters: []Voter{{ID: 65, Address: "a:1", Directory: [16]byte{66}}, {}}, Recorded: true, Offset: 67, NodeID: 68,
			Registered: "b:2", History: goldenHistory, Members: []Member{{ID: 69, Address: "c:3"}, {}},
		}},
		"statement": {Error: "error", Statement: &founding.Statement{
			Process: "process", NodeID: 70, ClusterID: "cluster", Addresses: []string{"a:1"},
			Voters: []config.Voter{{ID: 71, Address: "b:2"}, {}}, Obstacle: "obstacle",
		}},
		"statement, formatted": {Statement: &founding.Statement{Formatted: []int32{74}}},
		"statement, zero":      {Statement: &founding.Statement{}},
		"zero":                 {},
	}
}

func checkAll[T any](g *wiretest.Golden, prefix string, messages map[string]T, encode func(T) []byte, decode func([]byte) (T, error)) {
	for _, name := range slices.Sorted(maps.Keys(messages)) {
		wiretest.Check(g, prefix+name, messages[name], encode, decode)
	}
}

func encodeSized[T any](v T) []byte { return appendJSON(nil, v) }

func decodeSized[T any](b []byte) (v T, err error) {
	_, err = readJSON(b, &v)
	return v, err
}

func TestMessagesMatchTheGoldenBytes(t *testing.T) {
	g := wiretest.Open(t)
	requests, replies := goldenRequests(), goldenReplies()
	for op, o := range operations {
		if !slices.Contains([]operation{opForward, opChange17, opChange18}, operation(op)) { // they are never sent without a body
			wiretest.Check(g, "zero request: "+o.name, o.empty(), encodeRequest, decodeRequest)
		}
	}
	checkAll(g, "request: ", requests, encodeRequest, decodeRequest)
	for _, name := range slices.Sorted(maps.Keys(replies)) {
		want, req := replies[name], requests["catch up"]
		if want.response != nil {
			req = requests["forward"]
		}
		wiretest.Check(g, "reply: "+name, want, func(r reply) []byte { return encodeReply(r, nil) }, func(b []byte) (reply, error) {
			r, err := decodeReply(req, b)
			if r.Error != nil {
				return r, nil
			}
			return r, err
		})
	}
	for _, name := range slices.Sorted(maps.Keys(sentinels)) {
		sent := &remoteError{Message: "message", Sentinels: []string{name}} // unlike the sentinel, it has a fixed text
		_, err := decodeReply(requests["catch up"], g.Bytes("error: "+name, encodeReply(reply{}, sent)))
		if !errors.Is(err, sentinels[name]) {
			t.Errorf("%s: decoded as %#v", name, err)
		}
	}
	checkAll(g, "inquiry: ", goldenInquiries(), encodeSized, decodeSized)
	checkAll(g, "answer: ", goldenAnswers(), encodeSized, decodeSized)
}

func goldenMessages() []any {
	return []any{goldenRequests(), goldenReplies(), goldenInquiries(), goldenAnswers()}
}

func TestGoldenMessagesCoverEveryOperationAndField(t *testing.T) {
	requests := slices.Collect(maps.Values(goldenRequests()))
	for op := range operation(len(operations)) {
		if !slices.ContainsFunc(requests, func(q request) bool { return q.operation() == op }) {
			t.Errorf("no golden request to %s", op)
		}
	}
	wiretest.RequireFieldsSet(t, goldenMessages(), "cluster.forwardRequest.client", "cluster.Description.ClusterID",
		reflect.TypeFor[changeRequest[json.RawMessage]]().String()+".what")
}

func TestEveryFieldOfAMessageHasAnExplicitName(t *testing.T) {
	messages := []any{reply{}, inquiry{}, inquiryReply{}}
	for _, o := range operations {
		messages = append(messages, o.empty())
	}
	wiretest.RequireTags(t, messages...)
}

// checkConversion fails if a state machine's type has a field that is not sent.
func checkConversion[T, Wire any](t *testing.T, toWire func(T) Wire, fromWire func(Wire) T, values ...T) {
	t.Helper()
	wiretest.RequireFieldsSet(t, values)
	var zero T
	for _, want := range append(values, zero) {
		if got := fromWire(toWire(want)); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestConversionsKeepEveryField(t *testing.T) {
	checkConversion(t, newRegistration, registration.value, goldenRegistration)
	checkConversion(t, newBrokerInfo, brokerInfo.value, goldenInfo)
	checkConversion(t, newHeartbeatRequest, (*heartbeatRequest).value, goldenHeartbeat)
	checkConversion(t, newProposal, proposal.value, goldenProposal)
	checkConversion(t, newAssignment, assignment.value, goldenAssignment)
	checkConversion(t, newReplicaFault, replicaFault.value, goldenFaults...)
	checkConversion(t, newLogQuery, logQuery.value, goldenQuery)
	checkConversion(t, newLogReport, logReport.value, goldenReport)
}

// The answers hold the version of a running controller, so they have no golden bytes.
func TestProbesKeepTheirFormat(t *testing.T) {
	c := newTestCluster(t, 0, nil)
	c.start(1)
	n, conn := c.nodes[1], wiretest.NewConn(make([]byte, 9000+1))
	before := n.store.Image().Version
	n.AnswerProbes(&peer.Conn{Conn: conn, TCP: new(net.TCPConn), Remote: peer.Identity{NodeID: 2}})
	if len(conn.Sent) != 9000+9 {
		t.Fatalf("the answers to two probes have %d bytes", len(conn.Sent))
	}
	for _, answer := range [][]byte{conn.Sent[:9], conn.Sent[9000:]} {
		if version := int64(binary.BigEndian.Uint64(answer)); version < before || version > n.store.Image().Version || answer[8] != 0 {
			t.Errorf("got the answer % x at version %d", answer, before)
		}
	}
}
