package data

import (
	"time"

	"millrace/replication"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// markerTimeout limits each wait of a marker: for its log to accept it, and for the high watermark to pass it. The
// request has no timeout of its own. The coordinator sends the marker again.
const markerTimeout = 5 * time.Second

// WriteMarker appends a transaction marker to a partition that this broker leads. It does not block. done is called
// once, on any goroutine, when the marker is committed or has failed, and must not block.
//
// An administrator aborts a transaction with the same request as a coordinator.
func (s *Service) WriteMarker(m *kmsg.WriteTxnMarkersRequestMarker, topic string, partition int32, done func(errorCode int16)) {
	p, err := s.replicas.Lookup(topic, partition)
	if err == nil && (m.ProducerID < 0 || m.ProducerEpoch < 0) {
		err = kerr.InvalidProducerEpoch
	}
	if err != nil {
		done(ErrorCode(err))
		return
	}
	marker := batch.Marker{
		ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Committed,
	}
	w := &markerWrite{
		partition: p,
		batch:     marker.Batch(s.now().UnixMilli()),
		rules:     segment.TxnRules{BumpsEpoch: m.TransactionVersion >= 2},
		done:      done,
	}
	if err := w.append(); mustWait(err) {
		go w.appendWhenPossible(err)
	} else if err != nil {
		done(ErrorCode(err))
	}
}

// markerWrite is one marker on its way into a partition.
type markerWrite struct {
	partition *replication.Partition
	batch     batch.Batch
	rules     segment.TxnRules
	timeout   *time.Timer
	done      func(errorCode int16)
}

// append makes one attempt. After nil, Appended will be called.
func (w *markerWrite) append() error {
	w.timeout = time.AfterFunc(markerTimeout, func() { w.partition.TimeOutAck(w, 0) })
	_, err := w.partition.AppendInTxn(w.batch, w.rules, isr.AcksAll, w, 0)
	if err != nil {
		w.timeout.Stop()
	}
	return err
}

// appendWhenPossible retries an append that failed with err until it no longer has to wait, or times out.
func (w *markerWrite) appendWhenPossible(err error) {
	deadline := time.Now().Add(markerTimeout)
	for mustWait(err) && time.Now().Before(deadline) && w.partition.Await(err, time.Until(deadline)) {
		err = w.append()
	}
	if err != nil {
		w.done(ErrorCode(err))
	}
}

// Appended implements replication.Acker.
func (w *markerWrite) Appended(_ int, err error) {
	w.timeout.Stop()
	w.done(ErrorCode(err))
}
