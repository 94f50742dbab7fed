package oracle

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// txnProtocol is the set of request versions by which a client selects a transaction protocol.
type txnProtocol struct {
	name                          string
	produce, offsetCommit, endTxn int16
	addsExplicitly                bool // sends AddPartitionsToTxn and AddOffsetsToTxn
}

var (
	txnV1        = txnProtocol{name: "v1", produce: 11, offsetCommit: 4, endTxn: 4, addsExplicitly: true}
	txnV2        = txnProtocol{name: "v2", produce: 12, offsetCommit: 5, endTxn: 5} // KIP-890
	txnProtocols = []txnProtocol{txnV1, txnV2}
)

// Attributes of a record batch.
const (
	transactionalBit = 1 << 4
	controlBit       = 1 << 5
)

// longTimeoutMs is a transaction timeout that no run reaches.
const longTimeoutMs = 600_000

var txnRules = []Rule{
	endpoint, messages, memberIDs, leaderIDs, topicIDs, topicsByName,
	Keyed("*.Partitions", "Partition"), Keyed("*.Transactions", "TransactionalID"), Keyed("*.TransactionStates", "TransactionalID"),
	Drawn("*.StartTimestamp"), Drawn("*.LastTimestamp"), markerTimes("*.FirstTimestamp"), markerTimes("*.MaxTimestamp"),
}

// markerTimes masks the timestamps of batches that come from the broker's clock, which is an hour ahead of epochMs.
func markerTimes(pattern string) Rule {
	return Rule{pattern: pattern, value: func(v string) string {
		if ms, _ := strconv.ParseInt(v, 10, 64); ms > 1_000_000 {
			return "<now>"
		}
		return v
	}}
}

// txnProducer is a transactional producer that writes to one topic. A copy with another ID or epoch is a zombie.
type txnProducer struct {
	r *Run
	txnProtocol
	txnID     string
	timeoutMs int32
	topic     string
	producer
}

// txnProbe is a probe with an initialized producer and a topic of two partitions.
func txnProbe(name string, protocol txnProtocol, play func(r *Run, p *txnProducer)) Probe {
	return Probe{Name: "txn-" + name, Rules: txnRules, Play: func(r *Run) {
		r.awaitProducerIDs() // uses up ID 0, which responses also hold as a default
		topic, _ := r.topic("t", 2)
		p := txnProducer{r: r, txnProtocol: protocol, topic: topic, timeoutMs: longTimeoutMs}
		play(r, p.another("x"))
	}}
}

// inBothProtocols returns a txnProbe for each protocol.
func inBothProtocols(name string, play func(r *Run, p *txnProducer)) (probes []Probe) {
	for _, protocol := range txnProtocols {
		probes = append(probes, txnProbe(protocol.name+"-"+name, protocol, play))
	}
	return probes
}

// alone marks probes that ask for verification at versions without TRANSACTION_ABORTABLE. Kafka sends concurrent
// verifications to the coordinator together, and chooses the error codes of all of them by the version of one.
func alone(probes ...Probe) []Probe {
	for i := range probes {
		probes[i].Alone = true
	}
	return probes
}

// another returns an initialized producer like p with a transactional ID of its own.
func (p txnProducer) another(suffix string) *txnProducer {
	p.txnID = p.r.Name(suffix)
	p.r.findTxnCoordinator(p.txnID)
	p.restart()
	return &p
}

func (r *Run) findTxnCoordinator(txnID string) {
	r.until("setup.txn coordinator", func() bool {
		resp := send[*kmsg.FindCoordinatorResponse](r, r.Conn(), "setup.txn coordinator", 4, txnCoordinatorOf(4, txnID))
		return resp.Coordinators[0].ErrorCode == 0
	})
}

// restart initializes p as a new instance of the application does. It retries as a client does.
func (p *txnProducer) restart() {
	p.producer = producer{id: -1, epoch: -1}
	p.adopt(p.initialize("setup.init", 5))
}

// initialize returns the first response to InitProducerId that a client would not retry.
func (p *txnProducer) initialize(label string, version int16) (resp *kmsg.InitProducerIDResponse) {
	retried := []int16{kerr.ConcurrentTransactions.Code, kerr.CoordinatorLoadInProgress.Code, kerr.NotCoordinator.Code}
	p.r.until(label, func() bool {
		resp = send[*kmsg.InitProducerIDResponse](p.r, p.r.Conn(), label, version, p.initRequest())
		return !slices.Contains(retried, resp.ErrorCode)
	})
	p.r.nameProducer(resp.ProducerID)
	return resp
}

func (p *txnProducer) adopt(resp *kmsg.InitProducerIDResponse) {
	p.r.must("setup.init", resp.ErrorCode)
	p.producer = producer{id: resp.ProducerID, epoch: resp.ProducerEpoch}
}

// shifted returns a copy of p whose epoch differs by delta.
func (p txnProducer) shifted(delta int16) *txnProducer {
	p.epoch += delta
	if delta != 0 {
		p.seq = 0
	}
	return &p
}

// stranger returns a copy of p with a producer ID that the coordinator has not given out.
func (p txnProducer) stranger() *txnProducer {
	p.id, p.seq = 1<<40, 0
	return &p
}

// write appends two records to partition 0 in p's transaction.
func (p *txnProducer) write() {
	if p.addsExplicitly {
		resp := send[*kmsg.AddPartitionsToTxnResponse](p.r, p.r.Conn(), "setup.add", 3, p.addRequest(0))
		p.r.must("setup.add", resp.Topics[0].Partitions[0].ErrorCode)
	}
	resp := send[*kmsg.ProduceResponse](p.r, p.r.Conn(), "setup.produce", p.produce, p.produceRequest(0))
	p.r.must("setup.produce", resp.Topics[0].Partitions[0].ErrorCode)
	p.seq += 2
}

// addGroup adds the offsets of group to p's transaction, if p's protocol requires that.
func (p *txnProducer) addGroup(group string) {
	p.r.findCoordinator(group)
	if p.addsExplicitly {
		resp := send[*kmsg.AddOffsetsToTxnResponse](p.r, p.r.Conn(), "setup.add offsets", 4, p.addOffsetsRequest(group))
		p.r.must("setup.add offsets", resp.ErrorCode)
	}
}

// end commits or aborts p's transaction and waits for its markers.
func (p *txnProducer) end(commit bool) {
	resp := send[*kmsg.EndTxnResponse](p.r, p.r.Conn(), "setup.end", p.endTxn, p.endRequest(commit))
	p.r.must("setup.end", resp.ErrorCode)
	if !p.addsExplicitly {
		p.r.nameProducer(resp.ProducerID)
		p.producer = producer{id: resp.ProducerID, epoch: resp.ProducerEpoch}
	}
	p.awaitMarkers()
}

// awaitMarkers waits until the coordinator has no markers left to write for p.
func (p *txnProducer) awaitMarkers() {
	p.r.until("setup.markers", func() bool { return !strings.HasPrefix(p.state().State, "Prepare") })
}

func (p *txnProducer) state() kmsg.DescribeTransactionsResponseTransactionState {
	return send[*kmsg.DescribeTransactionsResponse](p.r, p.r.Conn(), "setup.state", 0, describeTxns(p.txnID)).TransactionStates[0]
}

// noteState records the coordinator's state of p in one field, once it no longer changes.
func (p *txnProducer) noteState(label string) {
	p.awaitMarkers()
	s := p.state()
	var partitions []string
	for _, t := range s.Topics {
		for _, index := range t.Partitions {
			partitions = append(partitions, fmt.Sprintf("%s-%d", t.Topic, index))
		}
	}
	slices.Sort(partitions)
	p.r.Note(label+".state", fmt.Sprintf("%s epoch %d %v", s.State, s.ProducerEpoch, partitions))
}

// noteLog records what consumers of both isolation levels and DescribeProducers see of partition 0.
func (p *txnProducer) noteLog(label string) {
	p.r.askAny(label+" committed", 12, committedFetch(p.topic, 0))
	p.r.askAny(label+" stable end", 7, committedOffsetsAt(p.topic, -1))
	p.r.askAny(label+" end", 7, offsetsAt(p.topic, 0, -1))
	p.noteProducers(label, p.topic, 0)
}

// noteProducers orders the producers by name, because each broker hands out IDs in its own way.
func (p *txnProducer) noteProducers(label, topic string, partition int32) {
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{partition}}}
	resp := send[*kmsg.DescribeProducersResponse](p.r, p.r.Conn(), label, 0, req)
	slices.SortFunc(resp.Topics[0].Partitions[0].ActiveProducers, func(a, b kmsg.DescribeProducersResponseTopicPartitionActiveProducer) int {
		return slices.Index(p.r.producers, a.ProducerID) - slices.Index(p.r.producers, b.ProducerID)
	})
	p.r.see(label+" producers", resp)
}
