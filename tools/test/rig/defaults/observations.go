package defaults

import (
	"fmt"
	"io"
	"maps"
	"sync"
	"time"

	"millrace/broker/meta"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

// observedPartition is what the clients were told about one partition.
type observedPartition struct {
	values       map[int64]string // acknowledged or received, by offset
	received     map[int64]bool
	acknowledged int64 // one past the highest acknowledged offset
	position     int64 // one past the highest received offset
}

// commitState is how far the commit of a transaction has come.
type commitState uint8

const (
	notRequested commitState = iota
	requested
	confirmed
)

// observations are what the clients of one library were told. The methods are safe for concurrent use.
type observations struct {
	names    names
	log      io.Writer
	findings rig.Findings

	mu         sync.Mutex
	partitions map[meta.TopicPartition]*observedPartition
	// transactions has the state of each transaction, by the value that it writes to every partition.
	transactions map[string]commitState
	counters     map[string]int64 // by the words for their standstill
	clientErrors []string
}

func newObservations(n names, partitions int32, log io.Writer) *observations {
	o := &observations{
		names: n, log: log, partitions: map[meta.TopicPartition]*observedPartition{}, transactions: map[string]commitState{},
		counters: map[string]int64{n.offsetsStandstill(): 0},
	}
	for _, topic := range n.topics() {
		for i := range partitions {
			o.partitions[meta.TopicPartition{Topic: topic, Partition: i}] = &observedPartition{values: map[int64]string{}, received: map[int64]bool{}}
		}
	}
	for _, id := range n.transactionalIDs() {
		o.counters[transactionsStandstill(id)] = 0
	}
	return o
}

func transactionsStandstill(id string) string { return id + " commits no transactions" }

func (o *observations) violate(kind history.Kind, p meta.TopicPartition, format string, args ...any) {
	o.findings.Add(history.Violation{Kind: kind, Partition: p.Partition, Text: p.Topic + ": " + fmt.Sprintf(format, args...)})
}

// see records the value at an offset. mu is held.
func (o *observations) see(p meta.TopicPartition, offset int64, value string) {
	values := o.partitions[p].values
	if before, ok := values[offset]; ok && before != value {
		o.violate(history.Changed, p, "offset %d had the value %q, and now has %q", offset, before, value)
	}
	values[offset] = value
}

// stored records the acknowledgement of a record that is not part of a transaction.
func (o *observations) stored(p meta.TopicPartition, offset int64, value string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.see(p, offset, value)
	o.partitions[p].acknowledged = max(o.partitions[p].acknowledged, offset+1)
}

// received records that a consumer got a record. A consumer may get a record again after a rebalance.
func (o *observations) received(p meta.TopicPartition, offset int64, value string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.see(p, offset, value)
	o.checkCommitRequested(p, offset, value)
	o.partitions[p].received[offset] = true
	o.partitions[p].position = max(o.partitions[p].position, offset+1)
}

// checkCommitRequested checks a record that read_committed shows. mu is held.
func (o *observations) checkCommitRequested(p meta.TopicPartition, offset int64, value string) {
	if p.Topic == o.names.transfers() && o.transactions[value] == notRequested {
		o.violate(history.AbortedRead, p, "offset %d of transaction %q is visible without a commit", offset, value)
	}
}

// committing must be called before the commit of a transaction is requested.
func (o *observations) committing(value string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.transactions[value] = requested
}

func (o *observations) committed(transactionalID, value string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.transactions[value] = confirmed
	o.counters[transactionsStandstill(transactionalID)]++
}

func (o *observations) offsetsCommitted() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.counters[o.names.offsetsStandstill()]++
}

// clientError records an error that a library has passed to the application.
func (o *observations) clientError(text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.clientErrors = append(o.clientErrors, text)
	fmt.Fprintln(o.log, time.Now().Format("15:04:05.000"), text)
}

func (o *observations) progress() map[string]int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	counters := map[string]int64{}
	for p, seen := range o.partitions {
		consumer := fmt.Sprintf("the consumer of %v receives no records", p)
		counters[consumer] = seen.position
		switch p.Topic {
		case o.names.events():
			counters[fmt.Sprintf("%v acknowledges no records", p)] = seen.acknowledged
		case o.names.quiet():
			// A consumer that has every record is not stuck.
			if seen.position >= seen.acknowledged {
				o.counters[consumer]++
			}
			counters[consumer] += o.counters[consumer]
		}
	}
	all := maps.Clone(o.counters)
	maps.Copy(all, counters)
	return all
}

// compare checks the observations against the values that read_committed shows at the end, by partition and offset.
func (o *observations) compare(logs map[meta.TopicPartition]map[int64]string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for p, seen := range o.partitions {
		for offset, value := range seen.values {
			if _, ok := logs[p][offset]; !ok {
				o.violate(history.Lost, p, "offset %d with the value %q is gone", offset, value)
			}
		}
		for offset, value := range logs[p] {
			o.see(p, offset, value)
			o.checkCommitRequested(p, offset, value)
			if offset < seen.position && !seen.received[offset] {
				o.violate(history.Gap, p, "the consumer has skipped offset %d", offset)
			}
		}
	}
	o.compareTransactions(logs)
}

// compareTransactions checks that each transaction is visible once in every partition, or in none. mu is held.
func (o *observations) compareTransactions(logs map[meta.TopicPartition]map[int64]string) {
	copies, visible := map[meta.TopicPartition]map[string]int{}, map[string]bool{}
	for p := range o.partitions {
		if p.Topic != o.names.transfers() {
			continue
		}
		copies[p] = map[string]int{}
		for _, value := range logs[p] {
			copies[p][value]++
			visible[value] = true
		}
	}
	for value, state := range o.transactions {
		for p := range copies {
			switch n := copies[p][value]; {
			case n > 1:
				o.violate(history.Duplicate, p, "transaction %q is visible %d times", value, n)
			case n == 0 && visible[value]:
				o.violate(history.Torn, p, "transaction %q is visible only in other partitions", value)
			case n == 0 && state == confirmed:
				o.violate(history.Lost, p, "transaction %q was committed, and is not visible", value)
			}
		}
	}
}
