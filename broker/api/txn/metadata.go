package txn

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/fair"
)

// The states of a transactional ID. The package documentation lists the transitions.
const (
	empty          = kmsg.TransactionStateEmpty
	ongoing        = kmsg.TransactionStateOngoing
	prepareCommit  = kmsg.TransactionStatePrepareCommit
	prepareAbort   = kmsg.TransactionStatePrepareAbort
	completeCommit = kmsg.TransactionStateCompleteCommit
	completeAbort  = kmsg.TransactionStateCompleteAbort
	dead           = kmsg.TransactionStateDead // the ID does not exist
)

const (
	// fencingEpoch is never given to a producer, so that the coordinator can always fence one.
	fencingEpoch = math.MaxInt16
	// lastUsableEpoch is the highest epoch of a producer. The producer ID is replaced after it.
	lastUsableEpoch = fencingEpoch - 1

	// bumpingVersion is the transaction version from which every transaction ends with an epoch bump (KIP-890).
	bumpingVersion = 2
)

// producer is the identity under which a client writes.
type producer struct {
	id    int64
	epoch int16
}

var noProducer = producer{-1, -1}

// metadata is the state of one transactional ID, and the value of its record. Its methods are the state machine: they
// do no I/O, read no clock, and leave their receiver unchanged.
type metadata struct {
	producerID int64
	previousID int64 // the producer ID before the last completion or initialization, or -1
	nextID     int64 // replaces producerID when the prepared transaction completes, or -1
	startMs    int64 // of the latest transaction, or -1
	updatedMs  int64
	partitions partitionSet // empty unless a transaction is ongoing or prepared
	owner      fair.User    // whose share the ID and its transaction use; fair.Node if unknown
	timeoutMs  int32
	epoch      int16
	// lastEpoch is the epoch before the latest bump, if its holder may still ask for the result of that bump. Otherwise
	// it is -1.
	lastEpoch int16
	version   int8 // the transaction version of the latest transaction
	state     kmsg.TransactionState
}

// absent is the metadata of an ID that does not exist.
var absent = metadata{producerID: -1, previousID: -1, nextID: -1, startMs: -1, epoch: -1, lastEpoch: -1, state: dead}

// inputs is what a transition needs besides the request.
type inputs struct {
	nowMs   int64
	version int8                 // the cluster's transaction.version
	newID   func() (int64, bool) // returns an unused producer ID, if one is available
}

// decision is the outcome of a request.
type decision struct {
	next  *metadata   // if not nil, must be committed before the client is answered
	err   *kerr.Error // see mustWait
	reply producer    // for the client, if err is nil
}

// The errors of requests that cannot be decided yet.
var (
	errTransactionEnding = kerr.ConcurrentTransactions
	errNoProducerID      = kerr.CoordinatorLoadInProgress // retried by every client
)

// mustWait reports whether the request should be decided again later. The client gets err if that takes too long.
func (d decision) mustWait() bool { return d.err == errTransactionEnding || d.err == errNoProducerID }

func refuse(err *kerr.Error) decision { return decision{err: err} }

func change(next metadata) decision { return decision{next: &next, reply: next.successor()} }

func (m metadata) producer() producer { return producer{m.producerID, m.epoch} }

// successor returns the identity that the producer uses for its next transaction.
func (m metadata) successor() producer {
	if m.nextID >= 0 {
		return producer{m.nextID, 0}
	}
	return m.producer()
}

// isPredecessor reports whether p asked for the latest epoch bump, or lost its transaction to a timeout by it.
func (m metadata) isPredecessor(p producer) bool {
	id := m.producerID
	if m.epoch == 0 {
		id = m.previousID
	}
	return m.lastEpoch >= 0 && p == producer{id, m.lastEpoch}
}

func (m metadata) prepared() bool { return m.state == prepareCommit || m.state == prepareAbort }

// open reports whether some partition may still lack the marker of the latest transaction.
func (m metadata) open() bool { return m.state == ongoing || m.prepared() }

// check returns an error unless p is the current producer.
func (m metadata) check(p producer) *kerr.Error {
	switch {
	case m.state == dead || p.id != m.producerID:
		return kerr.InvalidProducerIDMapping
	case p.epoch != m.epoch || p.epoch == fencingEpoch && !m.prepared():
		return kerr.ProducerFenced
	}
	return nil
}

// initProducer fences the current producer and returns a new identity. A producer that only wants a new epoch for itself
// passes its identity as p (KIP-360), and a new one passes noProducer.
func (m metadata) initProducer(p producer, timeoutMs int32, in inputs) decision {
	if m.prepared() {
		return refuse(errTransactionEnding)
	}
	if m.state == dead {
		p = noProducer // its ID has expired, so it starts over
	}
	retry := m.isPredecessor(p) && m.state != ongoing
	if p != noProducer && p != m.producer() && !retry {
		// Kafka first aborts an ongoing transaction, which lets a zombie disturb its successor.
		return refuse(kerr.ProducerFenced)
	}
	if m.state == ongoing {
		d := m.fence(in)
		if d.err == nil {
			d.next.lastEpoch, d.err = p.epoch, errTransactionEnding
		}
		return d
	}
	switch {
	case retry && m.epoch != fencingEpoch:
	case m.state == dead || m.epoch >= lastUsableEpoch:
		id, ok := in.newID()
		if !ok {
			return refuse(errNoProducerID)
		}
		if m.state == dead {
			m.producerID = id // as in Kafka, a new ID is its own predecessor
		}
		m.previousID, m.producerID, m.epoch = m.producerID, id, 0
	default:
		m.previousID, m.epoch = m.producerID, m.epoch+1
	}
	m.state, m.lastEpoch, m.timeoutMs, m.startMs, m.updatedMs = empty, p.epoch, timeoutMs, -1, in.nowMs
	return change(m)
}

// add adds partitions to p's transaction, and begins one if none is ongoing.
func (m metadata) add(p producer, partitions partitionSet, version int8, in inputs) decision {
	if m.prepared() {
		return refuse(errTransactionEnding)
	}
	if err := m.check(p); err != nil {
		return refuse(err)
	}
	if m.state == ongoing && m.partitions.containsAll(partitions) {
		return decision{reply: p}
	}
	if m.partitions = m.partitions.union(partitions); m.partitions.encodedBytes() > maxPartitionBytes {
		return refuse(kerr.UnknownServerError) // Kafka's error for a record that is too large
	}
	if m.state != ongoing {
		m.startMs = in.nowMs
	}
	m.state, m.version, m.updatedMs = ongoing, version, in.nowMs
	return change(m)
}

// verify returns an error unless p may write to a partition.
func (m metadata) verify(p producer, partition meta.TopicPartition) *kerr.Error {
	switch err := m.check(p); {
	case err != nil:
		return err
	case m.prepared():
		return kerr.ConcurrentTransactions
	case !m.partitions.contains(partition):
		return kerr.TransactionAbortable
	}
	return nil
}

// end commits or aborts p's transaction. version is the transaction version that the client uses.
func (m metadata) end(p producer, commit bool, version int8, in inputs) decision {
	if m.prepared() {
		return refuse(errTransactionEnding)
	}
	bumps := version >= bumpingVersion
	err := m.check(p)
	switch {
	case bumps && m.completedBy(p), !bumps && err == nil && m.state != ongoing: // a retry, if the outcome is the same
		if m.state == empty || commit != (m.state == completeCommit) {
			return refuse(kerr.InvalidTxnState)
		}
		return decision{reply: m.producer()}
	case bumps && m.rotatedFrom(p) && err != nil:
		return refuse(kerr.ProducerFenced)
	case err != nil:
		return refuse(err)
	case m.state != ongoing && commit:
		return refuse(kerr.InvalidTxnState)
	case m.state != ongoing:
		// The producer cannot know whether a write of its own has begun a transaction. The bump fences that write.
		m.startMs = in.nowMs
	}
	return m.prepare(commit, version, in)
}

// completedBy reports whether the latest transaction was p's, is complete, and ended with an epoch bump.
func (m metadata) completedBy(p producer) bool {
	bumped := p.id == m.producerID && p.epoch == m.epoch-1 && m.epoch != fencingEpoch
	return (m.state == completeCommit || m.state == completeAbort) && (bumped || m.rotatedFrom(p))
}

// rotatedFrom reports whether the producer ID has just replaced p, whose epochs were exhausted.
func (m metadata) rotatedFrom(p producer) bool {
	return m.epoch == 0 && p == producer{m.previousID, lastUsableEpoch}
}

// fence aborts the ongoing transaction against its producer's will. It bumps the epoch in every transaction version.
func (m metadata) fence(in inputs) decision {
	if in.version >= bumpingVersion {
		return m.prepare(false, in.version, in)
	}
	m.epoch, m.lastEpoch = min(m.epoch, lastUsableEpoch)+1, -1
	return m.prepare(false, 0, in)
}

// prepare fixes the outcome of the transaction.
func (m metadata) prepare(commit bool, version int8, in inputs) decision {
	if version >= bumpingVersion {
		if m.epoch >= lastUsableEpoch {
			id, ok := in.newID()
			if !ok {
				return refuse(errNoProducerID)
			}
			m.nextID = id
		}
		m.epoch, m.lastEpoch = min(m.epoch, lastUsableEpoch)+1, m.epoch
	}
	m.state, m.version, m.updatedMs = prepareAbort, version, in.nowMs
	if commit {
		m.state = prepareCommit
	}
	return change(m)
}

// complete returns the state after all markers of the prepared transaction are written.
func (m metadata) complete(nowMs int64) metadata {
	next := m.successor()
	m.previousID, m.producerID, m.epoch, m.nextID = m.producerID, next.id, next.epoch, -1
	m.partitions, m.updatedMs = nil, nowMs
	if m.state == prepareCommit {
		m.state = completeCommit
	} else {
		m.state = completeAbort
	}
	return m
}
