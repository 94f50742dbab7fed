package broker_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
	"millrace/segment/batch"
)

const (
	shareTimeout = time.Minute
	// longWait is the MaxWaitMs of a fetch that must be woken. A connection gives up sooner.
	longWait = 10 * time.Minute
)

// The types of acknowledgement.
const (
	ackGap int8 = iota
	ackAccept
	ackRelease
	ackReject
	ackRenew
)

// shareQueue is a broker with the topic "t" of one partition, and the share group "g".
type shareQueue struct {
	*brokertest.Node
	t       *testing.T
	ctx     context.Context
	admin   *brokertest.Conn
	topicID [16]byte
	next    int // the value of the next record
}

// startShareQueue starts a broker. The group begins at the earliest offset.
func startShareQueue(t *testing.T, props map[string]string, topicConfigs ...string) *shareQueue {
	t.Parallel()
	return newShareQueue(t, props, topicConfigs...)
}

// newShareQueue is startShareQueue for a test that must run alone.
func newShareQueue(t *testing.T, props map[string]string, topicConfigs ...string) *shareQueue {
	all := map[string]string{
		"share.coordinator.state.topic.num.partitions": "1",
		"offsets.topic.num.partitions":                 "1",
		"transaction.state.log.num.partitions":         "1",
		"group.share.min.record.lock.duration.ms":      "1000",
		"group.share.assignment.interval.ms":           "0",
		"group.share.min.heartbeat.interval.ms":        "100",
		"group.share.heartbeat.interval.ms":            "100",
	}
	maps.Copy(all, props)
	ctx, cancel := context.WithTimeout(t.Context(), shareTimeout)
	t.Cleanup(cancel)
	q := &shareQueue{Node: brokertest.Start(t, all), t: t, ctx: ctx}
	q.admin = q.Dial(t)
	q.topicID = q.admin.CreateTopic("t", 1, topicConfigs...)
	q.configure("share.auto.offset.reset", "earliest")
	return q
}

func (q *shareQueue) must(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *shareQueue) await(what string, done func() bool) {
	q.t.Helper()
	for !done() {
		if q.ctx.Err() != nil {
			q.t.Fatalf("timed out waiting until %s", what)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// configure sets configs of the group. Its arguments alternate keys and values.
func (q *shareQueue) configure(pairs ...string) {
	q.t.Helper()
	q.configureGroup("g", pairs...)
}

func (q *shareQueue) configureGroup(group string, pairs ...string) {
	q.t.Helper()
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for pair := range slices.Chunk(pairs, 2) {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]})
	}
	resp := q.admin.Do(&kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}})
	q.must(kerr.ErrorForCode(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode))
}

// initialize does what the group coordinator does when it assigns the partition or alters its offset.
func (q *shareQueue) initialize(stateEpoch int32, startOffset int64) *shareQueue {
	q.t.Helper()
	key := fmt.Sprintf("g:%s:0", base64ID(q.topicID))
	q.await("the share state is initialized", func() bool {
		q.admin.Do(&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: 2, CoordinatorKeys: []string{key}})
		resp := q.admin.Do(&kmsg.InitializeShareGroupStateRequest{GroupID: "g", Topics: []kmsg.InitializeShareGroupStateRequestTopic{{
			TopicID: q.topicID, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{StateEpoch: stateEpoch, StartOffset: startOffset}},
		}}})
		return resp.(*kmsg.InitializeShareGroupStateResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	return q
}

func base64ID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// storedStart returns the start offset that the coordinator has.
func (q *shareQueue) storedStart() int64 { return q.storedSummary().StartOffset }

func (q *shareQueue) storedSummary() kmsg.ReadShareGroupStateSummaryResponseTopicPartition {
	resp := q.admin.Do(&kmsg.ReadShareGroupStateSummaryRequest{GroupID: "g", Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{{
		TopicID: q.topicID, Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{LeaderEpoch: -1}},
	}}})
	return resp.(*kmsg.ReadShareGroupStateSummaryResponse).Topics[0].Partitions[0]
}

func (q *shareQueue) awaitStoredStart(want int64) {
	q.t.Helper()
	q.await(fmt.Sprintf("the stored start offset is %d", want), func() bool { return q.storedStart() == want })
}

// produce appends one batch for each size. Key and value of a record are its number.
func (q *shareQueue) produce(sizes ...int) {
	q.t.Helper()
	for _, n := range sizes {
		b := batch.NewBuilder()
		for ; n > 0; n, q.next = n-1, q.next+1 {
			v := []byte(strconv.Itoa(q.next))
			b.Add(time.Now().UnixMilli(), v, v, batch.Header{Key: "own", Value: v})
		}
		q.append(b)
	}
}

func (q *shareQueue) append(b *batch.Builder) {
	q.t.Helper()
	records, err := b.Build(nil)
	q.must(err)
	resp := q.admin.Do(&kmsg.ProduceRequest{Version: 13, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		TopicID: q.topicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}},
	}}})
	q.must(kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode))
}

func (q *shareQueue) client(opts ...kgo.Opt) *kgo.Client {
	q.t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(q.Addr), kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))...)
	q.must(err)
	q.t.Cleanup(client.Close)
	return client
}

// shareMember is a share consumer that sends raw requests on a connection of its own.
type shareMember struct {
	*brokertest.Conn
	q     *shareQueue
	id    string
	epoch int32
}

func (q *shareQueue) member(id string) *shareMember {
	return &shareMember{Conn: q.Dial(q.t), q: q, id: id}
}

// request returns the member's next fetch, which does not wait.
func (m *shareMember) request() *kmsg.ShareFetchRequest {
	m.epoch++
	return &kmsg.ShareFetchRequest{
		Version: 2, GroupID: kmsg.StringPtr("g"), MemberID: &m.id, ShareSessionEpoch: m.epoch - 1,
		MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: m.q.topicID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
	}
}

// waiting returns the member's next fetch, which waits until it is woken.
func (m *shareMember) waiting() *kmsg.ShareFetchRequest {
	req := m.request()
	req.MaxWaitMillis = int32(longWait.Milliseconds())
	return req
}

// exactly returns the member's next fetch, for at most n records.
func (m *shareMember) exactly(n int32) *kmsg.ShareFetchRequest {
	req := m.waiting()
	req.MaxRecords, req.ShareAcquireMode = n, 1
	return req
}

// park sends req and returns when it waits for records.
func (m *shareMember) park(req *kmsg.ShareFetchRequest) *kmsg.ShareFetchRequest {
	m.q.t.Helper()
	before := m.q.ShareStats().WaitingFetches
	m.Send(req)
	m.q.await("the fetch waits", func() bool { return m.q.ShareStats().WaitingFetches > before })
	return req
}

// want sends req and checks the summary of the response.
func (m *shareMember) want(req *kmsg.ShareFetchRequest, want string) *kmsg.ShareFetchResponse {
	m.q.t.Helper()
	m.Send(req)
	return m.wantResponse(req, want)
}

func (m *shareMember) wantResponse(req *kmsg.ShareFetchRequest, want string) *kmsg.ShareFetchResponse {
	m.q.t.Helper()
	resp := m.Receive(req).(*kmsg.ShareFetchResponse)
	if got := shareFetchSummary(resp); got != want {
		m.q.t.Fatalf("%s fetched %q, want %q", m.id, got, want)
	}
	return resp
}

// shareFetchSummary returns the names of the errors of a response, and its acquired ranges as FIRST-LAST:COUNT.
func shareFetchSummary(response kmsg.Response) string {
	resp := response.(*kmsg.ShareFetchResponse)
	got := errorNames(resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			got = append(got, errorNames(p.ErrorCode, p.AcknowledgeErrorCode)...)
			for _, a := range p.AcquiredRecords {
				got = append(got, fmt.Sprintf("%d-%d:%d", a.FirstOffset, a.LastOffset, a.DeliveryCount))
			}
		}
	}
	return strings.Join(got, " ")
}

func errorNames(codes ...int16) (names []string) {
	for _, code := range codes {
		if code != 0 {
			names = append(names, kerr.TypedErrorForCode(code).Message)
		}
	}
	return names
}

// ack acknowledges a range and checks the error, which may be nil.
func (m *shareMember) ack(want error, first, last int64, types ...int8) {
	m.q.t.Helper()
	resp := m.Do(&kmsg.ShareAcknowledgeRequest{
		Version: 2, GroupID: kmsg.StringPtr("g"), MemberID: &m.id, ShareSessionEpoch: m.epoch, IsRenewAck: slices.Contains(types, ackRenew),
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: m.q.topicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}},
		}}}},
	}).(*kmsg.ShareAcknowledgeResponse)
	code := resp.ErrorCode
	if code == 0 {
		code, m.epoch = resp.Topics[0].Partitions[0].ErrorCode, m.epoch+1
	}
	if err := kerr.ErrorForCode(code); err != want {
		m.q.t.Fatalf("%s acknowledged %d-%d as %v: got %v, want %v", m.id, first, last, types, err, want)
	}
}

// baseOffsets returns the base offsets of the batches in a response, and checks that they are whole.
func (q *shareQueue) baseOffsets(resp *kmsg.ShareFetchResponse) (offsets []int64) {
	q.t.Helper()
	for records := resp.Topics[0].Partitions[0].Records; len(records) > 0; {
		b, size, err := batch.Next(records)
		if err != nil || !b.ValidCRC() {
			q.t.Fatalf("invalid batch after %v: %v", offsets, err)
		}
		offsets, records = append(offsets, b.BaseOffset()), records[size:]
	}
	return offsets
}
