package oracle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The requests that the transaction coordinator answers, and its timeouts.

func txnCoordinatorProbes() []Probe {
	return slices.Concat(
		[]Probe{
			txnProbe("find-coordinator", txnV1, findTxnCoordinators),
			txnProbe("init", txnV1, initTransactional),
			txnProbe("add-partitions", txnV1, addPartitions),
			txnProbe("add-partitions-batched", txnV1, addPartitionsBatched),
			txnProbe("add-offsets", txnV1, addOffsets),
			txnProbe("end-versions", txnV1, endVersions),
			txnProbe("describe", txnV2, describeTransactions),
			txnProbe("list", txnV2, listTransactions),
		},
		inBothProtocols("init-while-ongoing", initWhileOngoing),
		inBothProtocols("timeout", timeOut),
		inBothProtocols("topic-deleted", func(r *Run, p *txnProducer) {
			p.write()
			r.drop(p.topic)
			p.end(true)
			p.noteState("then")
		}),
	)
}

func findTxnCoordinators(r *Run, p *txnProducer) {
	for v := int16(1); v <= 6; v++ {
		r.askAny(fmt.Sprint("v", v), v, txnCoordinatorOf(v, p.txnID))
		r.askAny(fmt.Sprint("empty v", v), v, txnCoordinatorOf(v, ""))
	}
	req := txnCoordinatorOf(4, p.txnID)
	req.CoordinatorKeys = append(req.CoordinatorKeys, r.Name("y"), p.txnID)
	r.askAny("several", 4, req)
}

func initTransactional(r *Run, p *txnProducer) {
	fresh := *p
	fresh.producer = producer{id: -1, epoch: -1}
	r.askVersions("new instance", 0, 5, fresh.initRequest())
	p.restart()
	r.askVersions("bump, then repeated", 3, 5, p.initRequest())
	for _, fresh.timeoutMs = range []int32{-1, 0, 1, 900_000, 900_001} {
		label := fmt.Sprint("timeout ", fresh.timeoutMs)
		r.askAny(label, 5, fresh.initRequest())
		r.Note(label+".stored", p.state().TimeoutMillis)
	}
	fresh.timeoutMs = longTimeoutMs
	fresh.producer = producer{id: p.id, epoch: -1}
	r.askAny("id without epoch", 5, fresh.initRequest())
	fresh.producer = producer{id: -1, epoch: 3}
	r.askAny("epoch without id", 5, fresh.initRequest())
	fresh.txnID, fresh.producer = r.Name("expired"), producer{id: p.id, epoch: 3}
	r.see("unknown transactional id with epoch", fresh.initialize("unknown", 5))
	for _, length := range []int{300, 32767} {
		fresh.txnID, fresh.producer = r.Name(strings.Repeat("x", length))[:length], producer{id: -1, epoch: -1}
		r.see(fmt.Sprint("length ", length), fresh.initialize("long", 5))
	}
}

func initWhileOngoing(r *Run, p *txnProducer) {
	p.write()
	successor := *p
	successor.producer = producer{id: -1, epoch: -1}
	resp := ask[*kmsg.InitProducerIDResponse](r, "first", 5, successor.initRequest())
	if resp.ErrorCode != 0 {
		resp = successor.initialize("retried", 5)
	}
	r.see("in the end", resp)
	r.askAny("zombie produce", p.produce, p.produceRequest(0))
	r.askAny("zombie commit", p.endTxn, p.endRequest(true))
	r.askAny("zombie abort", p.endTxn, p.endRequest(false))
	r.askAny("zombie init", 5, p.initRequest())
	p.noteState("then")
	p.noteLog("then")
}

func addPartitions(r *Run, p *txnProducer) {
	for v := range int16(6) {
		q := p.another(fmt.Sprint("v", v))
		try := func(what string, req *kmsg.AddPartitionsToTxnRequest) {
			label := fmt.Sprintf("v%d %s", v, what)
			r.askAny(label, v, req)
			q.noteState(label)
		}
		try("one unknown", q.addRequest(0, 9))
		try("negative", q.addRequest(-1))
		for _, topic := range []string{r.Name("none"), "a/b"} {
			other := *q
			other.topic = topic
			try(topic, other.addRequest(0))
		}
		try("no partitions", q.addRequest())
		try("first", q.addRequest(0))
		try("repeated", q.addRequest(0))
		try("twice", q.addRequest(1, 1))
		internal := *q
		internal.topic = txnStateTopic
		try("internal", internal.addRequest(0))
	}
}

func addPartitionsBatched(r *Run, p *txnProducer) {
	a, b, c := p.another("a"), p.another("b"), p.another("c")
	p.write()
	req := p.verifyRequest(0, 1)
	for _, other := range []*kmsg.AddPartitionsToTxnRequest{a.addRequest(0, 1), b.stranger().addRequest(0), c.verifyRequest(0, 9)} {
		req.Transactions = append(req.Transactions, other.Transactions...)
	}
	r.askVersions("mixed", 4, 5, req)
	for _, q := range []*txnProducer{p, a, b, c} {
		q.noteState(q.txnID)
	}
}

func addOffsets(r *Run, p *txnProducer) {
	r.findCoordinator(r.Name("g"))
	r.askVersions("add", 0, 4, p.addOffsetsRequest(r.Name("g")))
	p.noteState("added")
	r.askAny("empty group", 4, p.addOffsetsRequest(""))
	p.noteState("empty group")
	p.end(true)
	p.noteState("then")
}

func endVersions(r *Run, p *txnProducer) {
	for v := range int16(6) {
		for _, commit := range []bool{true, false} {
			label := fmt.Sprintf("v%d commit %v", v, commit)
			q := p.another(label)
			q.write()
			r.askAny(label, v, q.endRequest(commit))
			q.noteState(label)
			r.askVersions(label+", repeated", 4, 5, q.endRequest(commit))
			q.awaitMarkers() // version 5 aborts again if the first request did not bump the epoch
			r.askVersions(label+", reversed", 4, 5, q.endRequest(!commit))
			q.noteState(label + ", then")
		}
	}
	p.noteLog("then")
}

// timeOut takes up to 10 s more than the timeout, because Kafka looks for expired transactions at that interval.
func timeOut(r *Run, p *txnProducer) {
	p.timeoutMs = 2000
	others := []*txnProducer{p.another("abort"), p.another("init")}
	p.restart()
	all := append(others, p)
	for _, q := range all {
		q.write()
	}
	for _, q := range all {
		r.until("timeout", func() bool { return q.state().State == "CompleteAbort" })
	}
	p.noteState("timed out")
	r.askAny("produce", p.produce, p.produceRequest(0))
	r.askAny("add", 3, p.addRequest(0))
	r.askAny("add offsets", 4, p.addOffsetsRequest(r.Name("g")))
	r.askVersions("commit", 0, 5, p.endRequest(true))
	p.noteState("after commit")
	r.askAny("abort", p.endTxn, others[0].endRequest(false))
	others[0].noteState("after abort")
	r.askAny("init", 5, others[1].initRequest())
	others[1].noteState("after init")
	r.askAny("stable end", 7, committedOffsetsAt(p.topic, -1))
	p.noteProducers("then", p.topic, 0)
	p.noteRecords("records", 0)
}

// inEveryState returns one producer in each of txnStates.
func inEveryState(p *txnProducer) (producers []*txnProducer) {
	for _, state := range txnStates {
		q := p.another(state.name)
		state.reach(q)
		producers = append(producers, q)
	}
	return producers
}

func describeTransactions(r *Run, p *txnProducer) {
	for _, q := range inEveryState(p) {
		r.askAny(q.txnID, 0, describeTxns(q.txnID))
	}
	r.askAny("none", 0, describeTxns())
	r.askAny("bad", 0, describeTxns(r.Name("unknown"), "", p.txnID))
	r.Note("twice", len(send[*kmsg.DescribeTransactionsResponse](r, r.Conn(), "twice", 0, describeTxns(p.txnID, p.txnID)).TransactionStates))
}

// listTransactions always filters by producer ID, to leave out the transactions of other probes.
func listTransactions(r *Run, p *txnProducer) {
	var ids []int64
	for _, q := range inEveryState(p) {
		ids = append(ids, q.id)
	}
	list := func(label string, first int16, edit func(req *kmsg.ListTransactionsRequest)) {
		req := kmsg.NewPtrListTransactionsRequest()
		req.ProducerIDFilters = ids
		edit(req)
		r.askVersions(label, first, 2, req)
	}
	list("all", 0, func(*kmsg.ListTransactionsRequest) {})
	list("unknown producer", 2, func(req *kmsg.ListTransactionsRequest) { req.ProducerIDFilters = []int64{-1, 1 << 41} })
	for _, states := range [][]string{{"Ongoing"}, {"Empty", "CompleteAbort"}, {"ongoing"}, {"Bogus", "Ongoing", "Bogus"}, {"Dead", "PrepareEpochFence"}} {
		list(fmt.Sprint(states), 2, func(req *kmsg.ListTransactionsRequest) { req.StateFilters = states })
	}
	for _, ms := range []int64{-2, longTimeoutMs} {
		list(fmt.Sprint("duration ", ms), 1, func(req *kmsg.ListTransactionsRequest) { req.DurationFilterMillis = ms })
	}
	for _, pattern := range []string{"", ".*ted", "ted", ".*-(empty|second)", "x|.*ongoing", "("} {
		list("pattern "+pattern, 2, func(req *kmsg.ListTransactionsRequest) { req.TransactionalIDPattern = &pattern })
	}
}
