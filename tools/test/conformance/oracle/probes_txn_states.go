package oracle

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Every transactional request in every state of a transaction, from the producer and from its zombies.

// txnStates lead a new producer to each state in which a transaction can stay.
var txnStates = []struct {
	name  string
	reach func(p *txnProducer)
}{
	{"empty", func(*txnProducer) {}},
	{"ongoing", func(p *txnProducer) { p.write() }},
	{"committed", func(p *txnProducer) { p.write(); p.end(true) }},
	{"aborted", func(p *txnProducer) { p.write(); p.end(false) }},
	{"second", func(p *txnProducer) { p.write(); p.end(true); p.write() }},
	{"fenced", func(p *txnProducer) { p.write(); p.restart() }},
}

// txnSenders derive the sender of a request from the current producer.
var txnSenders = []struct {
	name string
	from func(p *txnProducer) *txnProducer
}{
	{"current", func(p *txnProducer) *txnProducer { return p }},
	{"epoch-1", func(p *txnProducer) *txnProducer { return p.shifted(-1) }},
	{"epoch-2", func(p *txnProducer) *txnProducer { return p.shifted(-2) }},
	{"epoch+1", func(p *txnProducer) *txnProducer { return p.shifted(1) }},
	{"other id", func(p *txnProducer) *txnProducer { return p.stranger() }},
}

// txnRequests send one request each and record the response.
var txnRequests = []struct {
	name string
	send func(p *txnProducer, label string)
}{
	{"commit", func(p *txnProducer, label string) { p.r.askAny(label, p.endTxn, p.endRequest(true)) }},
	{"abort", func(p *txnProducer, label string) { p.r.askAny(label, p.endTxn, p.endRequest(false)) }},
	{"init", func(p *txnProducer, label string) { p.r.see(label, p.initialize(label, 5)) }},
	{"add", func(p *txnProducer, label string) { p.r.askAny(label, 3, p.addRequest(1)) }},
	{"verify", func(p *txnProducer, label string) { p.r.askAny(label, 5, p.verifyRequest(0, 1)) }},
	{"add-offsets", func(p *txnProducer, label string) { p.r.askAny(label, 4, p.addOffsetsRequest(p.r.Name("g"))) }},
	{"produce", func(p *txnProducer, label string) { p.r.askAny(label, p.produce, p.produceRequest(0)) }},
	{"commit-offset", func(p *txnProducer, label string) {
		p.r.findCoordinator(p.r.Name("g"))
		p.r.askAny(label, p.offsetCommit, p.offsetRequest(p.r.Name("g"), 1))
	}},
}

func txnStateProbes() (probes []Probe) {
	for _, request := range txnRequests {
		probes = append(probes, inBothProtocols("states-"+request.name, func(_ *Run, first *txnProducer) {
			for i, state := range txnStates {
				for j, sender := range txnSenders {
					p := first.another(fmt.Sprintf("%d-%d", i, j))
					p.restart() // two more epochs, so that no sender has a negative one
					p.restart()
					state.reach(p)
					label := state.name + ", " + sender.name
					request.send(sender.from(p), label)
					p.noteState(label)
				}
			}
		})...)
	}
	return append(probes, alone(txnProbe("error-codes-by-version", txnV1, errorCodesByVersion))...)
}

// errorCodesByVersion covers the error codes that replace newer ones for old clients.
func errorCodesByVersion(r *Run, p *txnProducer) {
	group := r.Name("g")
	r.findCoordinator(group)
	p.restart()
	p.restart()
	unknown := *p
	unknown.txnID = r.Name("unknown")
	unnamed := *p
	unnamed.txnID = ""
	for _, c := range []struct {
		name string
		p    *txnProducer
	}{{"zombie", p.shifted(-2)}, {"other id", p.stranger()}, {"unknown", &unknown}, {"unnamed", &unnamed}} {
		each := func(api string, first, last int16, req kmsg.Request) {
			r.askVersions(c.name+" "+api, first, last, req)
		}
		each("add", 0, 5, c.p.addRequest(0))
		each("verify", 4, 5, c.p.verifyRequest(0))
		each("add offsets", 0, 4, c.p.addOffsetsRequest(group))
		each("commit offset", 0, 5, c.p.offsetRequest(group, 1))
		each("produce", 3, 12, c.p.produceRequest(0))
		each("end", 0, 5, c.p.endRequest(true))
	}
	r.askVersions("zombie init", 3, 5, p.shifted(-2).initRequest())
	r.askVersions("not added produce", 3, 11, p.produceRequest(0))
	r.askVersions("not added commit offset", 0, 4, p.offsetRequest(group, 1))
	r.askVersions("nothing to commit", 0, 5, p.endRequest(true))
	p.noteState("then")
	p.noteLog("then")
}
