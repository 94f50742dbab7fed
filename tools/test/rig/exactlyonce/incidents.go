package exactlyonce

import "github.com/twmb/franz-go/pkg/kmsg"

// step is a point in a transaction.
type step uint8

const (
	never step = iota
	begun
	halfProduced
	produced
	offsetsSent // and EndTxn is about to be sent
	endSent     // and not answered yet
)

// fate is what happens to an instance at a step.
type fate uint8

const (
	killed fate = iota
	zombie
	aborts
)

// An incident disturbs one transaction. The zero value does nothing.
type incident struct {
	name string
	step step
	fate fate
	// delay is the kind of request that the proxy holds back, if any. The client sees a broken connection and retries,
	// unless diesWaiting is set. The broker receives the request during one of the processor's next transactions.
	delay       kmsg.Request
	diesWaiting bool
}

var incidents = []incident{
	{name: "killed after begin", step: begun, fate: killed},
	{name: "killed while producing", step: halfProduced, fate: killed},
	{name: "killed after producing", step: produced, fate: killed},
	{name: "killed after sending offsets", step: offsetsSent, fate: killed},
	{name: "killed after sending EndTxn", step: endSent, fate: killed},
	{name: "zombie after begin", step: begun, fate: zombie},
	{name: "zombie while producing", step: halfProduced, fate: zombie},
	{name: "zombie after producing", step: produced, fate: zombie},
	{name: "zombie after sending offsets", step: offsetsSent, fate: zombie},
	{name: "abort while producing", step: halfProduced, fate: aborts},
	{name: "abort after producing", step: produced, fate: aborts},
	{name: "late Produce", delay: new(kmsg.ProduceRequest)},
	{name: "late TxnOffsetCommit", delay: new(kmsg.TxnOffsetCommitRequest)},
	{name: "late commit", delay: new(kmsg.EndTxnRequest)},
	{name: "late abort", delay: new(kmsg.EndTxnRequest), step: produced, fate: aborts},
	{name: "late Produce of a dead producer", delay: new(kmsg.ProduceRequest), diesWaiting: true},
	{name: "late TxnOffsetCommit of a dead producer", delay: new(kmsg.TxnOffsetCommitRequest), diesWaiting: true},
	{name: "late commit of a dead producer", delay: new(kmsg.EndTxnRequest), diesWaiting: true},
}
