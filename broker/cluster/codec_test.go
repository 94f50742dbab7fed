package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/transport"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication/election"
)

// sampleRequests returns one request of each kind, from node 1.
func sampleRequests() []request {
	self, partition := member{ID: 1, Epoch: 5}, partitionID{Topic: election.UUID{7}, Index: 3}
	alice := server.Principal{Name: "User:alice", Roles: []string{"operators"}, Mechanism: "SCRAM-SHA-256", Delegated: true}
	return []request{
		&catchUpRequest{},
		&registerRequest{
			registration{ID: 1, LogDirs: []election.UUID{{1}}, Damaged: []partitionID{partition}},
			brokerInfo{Rack: "a", EndPoints: []endPoint{{Name: "PLAINTEXT", Port: 9092}}},
		},
		&heartbeatRequest{Heartbeat: heartbeat{ID: 1, NextMetadataOffset: 1<<62 + 1}, UnwritableDirs: []election.UUID{{2}}},
		&alterRequest{[]proposal{{Partition: partition, Leader: self, ISR: []member{self}}}},
		&assignRequest{self, []assignment{{Partition: partition, Dir: election.UUID{1}}}},
		&reportRequest{[]logReport{{logQuery: logQuery{Broker: 1, Partition: partition, LeaderEpoch: 2}, LastEpoch: 1, Committed: &position{Epoch: 1, End: 7}}}},
		&producerIDsRequest{self, 1000, -1},
		&internalTopicRequest{meta.ConsumerOffsets, 50, map[string]string{"cleanup.policy": "compact"}},
		&autoCreateRequest{Names: []string{"orders"}},
		&forwardRequest{
			Key: int16(kmsg.CreateTopics), Version: 7, ClientID: "admin", Host: "10.0.0.7", Listener: "PLAINTEXT", Principal: principal(alice),
			client:  server.Client{ID: "admin", Host: "10.0.0.7", Listener: &server.Listener{Name: "PLAINTEXT"}, Principal: alice},
			request: createRequest("orders", 1),
		},
		&faultsRequest{self, []replicaFault{{Partition: partition, Damaged: true}}},
	}
}

func TestRequestsSurviveTheirEncoding(t *testing.T) {
	for op, want := range sampleRequests() {
		got, err := decodeRequest(encodeRequest(want))
		if err != nil || want.operation() != operation(op) || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", operation(op), got, err)
		}
	}
}

func TestNodeSpeaksOnlyForItself(t *testing.T) {
	for _, op := range []operation{opRegister, opHeartbeat, opAlterPartitions, opAssignDirectories, opReportLogs, opReportFaults, opProducerIDs} {
		req := sampleRequests()[op]
		_, err := decodeReply(req, new(service).serveRemote(t.Context(), 2, encodeRequest(req)))
		if !req.mayComeFrom(1) || err == nil || !strings.Contains(err.Error(), "speaks for another node") {
			t.Errorf("%s: got %v", op, err)
		}
	}
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	for name, req := range map[string]request{
		"long list":       &autoCreateRequest{Names: make([]string, maxBatchItems+1)},
		"produce":         &forwardRequest{Key: int16(kmsg.Produce), request: &kmsg.ProduceRequest{}},
		"unknown version": &forwardRequest{Key: int16(kmsg.CreateTopics), Version: 99, request: createRequest("orders")},
	} {
		if _, err := decodeRequest(encodeRequest(req)); !errors.Is(err, errMalformed) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestErrorsKeepTheirIdentity(t *testing.T) {
	for _, want := range []error{kerr.PolicyViolation, meta.ErrNotController, meta.ErrUncertain, election.ErrStaleBrokerEpoch} {
		sent := fmt.Errorf("context: %w", want)
		_, got := decodeReply(&catchUpRequest{}, encodeReply(reply{}, sent))
		if !errors.Is(got, want) || errors.Is(got, meta.ErrRejected) || got.Error() != sent.Error() {
			t.Errorf("sent %v, got %v", sent, got)
		}
	}
}

// addElements gives every list in v one element, at any depth.
func addElements(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			addElements(field)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		addElements(v.Index(0))
	}
}

// errorCodes returns all ErrorCode fields in v.
func errorCodes(v reflect.Value) (codes []int16) {
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			codes = append(codes, errorCodes(value)...)
			if field.Name == "ErrorCode" {
				codes = append(codes, int16(value.Int()))
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, errorCodes(v.Index(i))...)
		}
	}
	return codes
}

func TestEveryForwardableRequestHasAnErrorResponse(t *testing.T) {
	for key := range int16(wire.MaxAPIKey + 1) {
		if !Forwardable(key) {
			continue
		}
		req := kmsg.RequestForKey(key)
		req.SetVersion(req.MaxVersion())
		addElements(reflect.ValueOf(req).Elem())
		resp := ErrorResponse(req, context.DeadlineExceeded)
		codes := errorCodes(reflect.ValueOf(resp).Elem())
		if len(codes) == 0 || resp.GetVersion() != req.GetVersion() {
			t.Errorf("%s: got %+v", kmsg.NameForKey(key), resp)
		}
		for _, code := range codes {
			if code != kerr.RequestTimedOut.Code {
				t.Errorf("%s: got error codes %v", kmsg.NameForKey(key), codes)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, req := range sampleRequests() {
		f.Add(encodeRequest(req))
	}
	f.Add(encodeReply(reply{Queries: make([]logQuery, 1), response: &kmsg.CreateTopicsResponse{Version: 7}}, nil))
	f.Add(encodeReply(reply{}, meta.ErrNotController))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := decodeReply(sampleRequests()[opForward], data); err != nil {
			_ = errors.Is(err, meta.ErrNotController) // follows the causes that the data names
		}
		req, err := decodeRequest(data)
		if err != nil {
			return
		}
		if _, err := decodeRequest(encodeRequest(req)); err != nil {
			t.Errorf("%+v cannot be decoded again: %v", req, err)
		}
	})
}

// FuzzServe checks that no request makes a real controller panic or lose its metadata log.
func FuzzServe(f *testing.F) {
	for _, req := range append(sampleRequests(),
		&registerRequest{Registration: registration{ID: 1, Damaged: []partitionID{{Index: -1}}}},
		&alterRequest{[]proposal{{Partition: partitionID{Index: -1}, Leader: member{ID: 1}}}},
		&reportRequest{[]logReport{{logQuery: logQuery{Broker: 1, Partition: partitionID{Index: math.MaxInt32}}}}},
		&internalTopicRequest{Topic: meta.ConsumerOffsets, Partitions: math.MaxInt32},
		&internalTopicRequest{Topic: meta.ConsumerOffsets, Partitions: math.MinInt32},
		&internalTopicRequest{Topic: "../outside", Partitions: 1, Overrides: map[string]string{"": ""}},
		&autoCreateRequest{Names: []string{"", meta.ClusterMetadata, "../outside"}},
	) {
		text := appendJSON(nil, req)
		f.Add(byte(req.operation()), text[4:], encodeRequest(req)[1+len(text):])
	}
	f.Fuzz(func(t *testing.T, op byte, text, kafkaRequest []byte) {
		data := slices.Concat(binary.BigEndian.AppendUint32([]byte{op}, uint32(len(text))), text, kafkaRequest)
		if _, err := decodeRequest(data); err != nil {
			return
		}
		c := newTestCluster(t, 0, nil)
		c.start(1)
		n := c.nodes[1]
		n.service.serveRemote(c.ctx, 1, data)
		check(t, n.store.Commit(func(*meta.Image) ([]meta.Change, error) { return []meta.Change{&meta.NoOpRecord{}}, nil }))
	})
}

func TestLargeRequestsWaitForMemoryAndSmallOnesDoNot(t *testing.T) {
	c := newTestCluster(t, 0, nil)
	c.start(1)
	s := c.nodes[1].service
	check(t, s.decoding[transport.AdminLane].Acquire(c.ctx, transport.MaxRequestBytes))
	ended, cancel := context.WithCancel(c.ctx)
	cancel()
	for size, wantWait := range map[int]bool{10: false, smallRequestBytes: true} {
		req := &internalTopicRequest{Topic: strings.Repeat("a", size), Partitions: 1}
		_, err := decodeReply(req, s.serveRemote(ended, 1, encodeRequest(req)))
		if waited := err != nil && err.Error() == context.Canceled.Error(); waited != wantWait {
			t.Errorf("a request of about %d bytes: %v", size, err)
		}
	}
}
