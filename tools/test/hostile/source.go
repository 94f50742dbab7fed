package hostile

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/peer"
	"millrace/net/wire"
	"millrace/segment/batch"
)

// A behaviour is one way in which a source attacks its mirror.
type behaviour string

const (
	hugeFrames       behaviour = "announces huge responses and sends a part"
	corruptFrames    behaviour = "changes bytes of its responses"
	manyItems        behaviour = "answers with millions of items"
	manyTopics       behaviour = "invents topics"
	manyRights       behaviour = "invents ACLs"
	manyEpochs       behaviour = "begins a leader epoch with each batch"
	manyProducers    behaviour = "has a new producer for each batch"
	openTransactions behaviour = "never ends its transactions"
	costlyBatches    behaviour = "sends bombs to a compacted topic"
	offsetLeaps      behaviour = "needs a new segment for each batch"
	wrongDeltas      behaviour = "sends records whose offsets lie outside their batches"
)

var (
	batchBehaviours = []behaviour{manyEpochs, manyProducers, openTransactions, costlyBatches, offsetLeaps, wrongDeltas}
	behaviours      = append([]behaviour{hugeFrames, corruptFrames, manyItems, manyTopics, manyRights}, batchBehaviours...)
)

const (
	copiedTopic = tenant + "-copied"
	// Each behaviour that sends batches has partitions of its own, because it may stop them.
	copiedPartitions = 24
	// The bounds keep the test's disk and its time small.
	maxSourceOffset   = 100_000
	maxLeaps          = 500
	maxInventedTopics = 300
)

// source is a cluster of one broker.
type source struct {
	startedMs int64
	listener  net.Listener
	data      *tenantData
	serial    atomic.Int64

	mu     sync.Mutex
	active map[behaviour]int
}

func startSource(d *tenantData) (*source, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s := &source{listener: l, data: d, startedMs: time.Now().UnixMilli(), active: map[behaviour]int{}}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go s.serve(conn)
		}
	}()
	return s, nil
}

// behave shows a behaviour until ctx ends.
func (s *source) behave(ctx context.Context, b behaviour) {
	count := func(n int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.active[b] += n
	}
	count(1)
	<-ctx.Done()
	count(-1)
}

func (s *source) does(b behaviour) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.active[b] > 0
}

func (s *source) serve(conn net.Conn) {
	defer conn.Close()
	for {
		frame, err := peer.ReadFrame(conn, nil, 16<<20)
		if err != nil {
			return
		}
		header, body, err := wire.ParseRequestHeader(frame)
		if err != nil {
			return
		}
		req := kmsg.RequestForKey(header.APIKey)
		req.SetVersion(header.APIVersion)
		if req.ReadFrom(body) != nil {
			return
		}
		resp := s.answer(req)
		out := resp.AppendTo(wire.BeginResponse(nil, header.CorrelationID, resp.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16()))
		wire.FinishResponse(out, 0)
		if _, err := conn.Write(s.distort(req, out)); err != nil {
			return
		}
	}
}

// distort spares the handshakes, so that the mirror gets as far as the other requests.
func (s *source) distort(req kmsg.Request, frame []byte) []byte {
	m, isMetadata := req.(*kmsg.MetadataRequest)
	switch {
	case req.Key() == kmsg.ApiVersions.Int16() || isMetadata && m.Topics != nil && len(m.Topics) == 0:
	case s.does(hugeFrames):
		binary.BigEndian.PutUint32(frame, 1<<(20+rand.N(11)))
	case s.does(corruptFrames) && req.Key() != kmsg.Fetch.Int16(): // a wrong offset there would end the other attacks
		frame[8+rand.N(len(frame)-8)] = byte(rand.N(256))
	case s.does(manyItems) && req.IsFlexible() && req.Key() != kmsg.Fetch.Int16():
		const items = 3 << 20
		frame = append(binary.AppendUvarint(frame[:13], items+1), make([]byte, items)...) // most responses have an array there
		wire.FinishResponse(frame, 0)
	}
	return frame
}

func (s *source) answer(req kmsg.Request) kmsg.Response {
	switch resp := req.ResponseKind().(type) {
	case *kmsg.ApiVersionsResponse:
		for key, version := range s.data.versions {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: version})
		}
		return resp
	case *kmsg.MetadataResponse:
		return s.metadata(req.(*kmsg.MetadataRequest), resp)
	case *kmsg.FetchResponse:
		return s.fetch(req.(*kmsg.FetchRequest), resp)
	case *kmsg.DescribeConfigsResponse:
		for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName, Configs: []kmsg.DescribeConfigsResponseResourceConfig{
					{Name: "cleanup.policy", Value: new("compact")}, {Name: "segment.ms", Value: new("1000"), Source: kmsg.ConfigSourceDynamicTopicConfig},
					{Name: "retention.ms", Value: new("604800000")},
				},
			})
		}
		return resp
	case *kmsg.ListOffsetsResponse:
		for _, t := range req.(*kmsg.ListOffsetsRequest).Topics {
			out := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition})
			}
			resp.Topics = append(resp.Topics, out)
		}
		return resp
	case *kmsg.DescribeACLsResponse:
		for i := 0; s.does(manyRights) && i < 20_000; i++ {
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "*", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				ACLs: []kmsg.DescribeACLsResponseResourceACL{{
					Principal: []string{"User:*", fmt.Sprint("User:", s.serial.Add(1))}[min(i, 1)], Host: "*",
					Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeDeny,
				}},
			})
		}
		return resp
	default:
		return resp
	}
}

// metadata has no topic IDs and no leader epochs, like a source that is only compatible with Kafka.
func (s *source) metadata(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) kmsg.Response {
	resp.ClusterID = new("hostile-source")
	resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: int32(s.listener.Addr().(*net.TCPAddr).Port)}}
	var names []string
	for _, t := range req.Topics {
		names = append(names, *t.Topic)
	}
	if req.Topics == nil {
		names = []string{copiedTopic, quietTopic}[:1+min(int(s.serial.Load()), 1)] // the second would keep the mirror from being created
		for i := 0; s.does(manyTopics) && i < maxInventedTopics; i++ {
			names = append(names, fmt.Sprint(tenant, "-invented-", i))
		}
	}
	for _, name := range names {
		t := kmsg.NewMetadataResponseTopic()
		t.Topic = &name
		for i := int32(0); i == 0 || name == copiedTopic && i < copiedPartitions; i++ {
			t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{Partition: i, LeaderEpoch: -1})
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

func (s *source) fetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) kmsg.Response {
	idle := true
	for _, t := range req.Topics {
		out := kmsg.FetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			answer := kmsg.NewFetchResponseTopicPartition()
			answer.Partition, answer.LogStartOffset = p.Partition, 0
			b, limit := batchBehaviours[int(p.Partition)%len(batchBehaviours)], int64(maxSourceOffset)
			if b == offsetLeaps {
				limit = maxLeaps << 31
			}
			answer.HighWatermark = p.FetchOffset
			if t.Topic == copiedTopic && s.does(b) && p.FetchOffset < limit {
				answer.RecordBatches, answer.HighWatermark = s.batches(b, p.FetchOffset)
				idle = false
			}
			out.Partitions = append(out.Partitions, answer)
		}
		resp.Topics = append(resp.Topics, out)
	}
	if idle {
		time.Sleep(time.Duration(req.MaxWaitMillis) * time.Millisecond)
	}
	return resp
}

// batches always has the same batch at an offset, because a mirror stops if it finds another.
func (s *source) batches(b behaviour, offset int64) (records []byte, end int64) {
	if b == costlyBatches {
		bomb := batch.Batch(slices.Clone(s.data.bombs[[]bomb{hugeKey, hugeValue, manyHeaders}[offset%3]]))
		bomb.SetBaseOffset(offset)
		return bomb, bomb.NextOffset()
	}
	s.serial.Add(1)
	w, n := batch.NewBuilder(), 5000
	if b == offsetLeaps {
		n = 50
	}
	for end = offset; n > 0; n-- {
		w.Reset()
		w.BaseOffset, w.LeaderEpoch = end, 0
		switch b {
		case manyEpochs:
			w.LeaderEpoch = int32(end)
		case offsetLeaps:
			w.BaseOffset |= math.MaxInt32
		case manyProducers, openTransactions:
			w.ProducerID, w.ProducerEpoch, w.BaseSequence, w.Transactional = end, 0, 0, b == openTransactions
		}
		w.Add(s.startedMs, []byte("key"), nil)
		built, _ := w.Build(nil) // cannot fail for one small record
		if b == wrongDeltas {
			const deltaPosition = batch.HeaderSize + 3 // after the length, the attributes and the timestamp
			built[deltaPosition] = byte(end % 128)
			built.FixCRC()
		}
		records, end = append(records, built...), built.NextOffset()
	}
	return records, end
}
