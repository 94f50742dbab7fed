package inspect

import (
	"io"
	"math"

	"millrace/segment/producer"
	"millrace/tools/client/display"
)

func dumpSnapshot(w io.Writer, path string) error {
	s := producer.New(math.MaxInt64)
	if err := s.ReadSnapshot(path); err != nil {
		return err
	}
	for _, p := range s.Producers() {
		display.Fprintf(w, "producerId: %d producerEpoch: %d coordinatorEpoch: %d currentTxnFirstOffset: %d lastTimestamp: %d lastSequence: %d\n",
			p.ProducerID, p.ProducerEpoch, p.CoordinatorEpoch, p.CurrentTxnStartOffset, p.LastTimestamp, p.LastSequence)
	}
	return nil
}

func verifySnapshot(path string, r *Report) error {
	r.Files++
	if err := producer.New(math.MaxInt64).ReadSnapshot(path); err != nil {
		r.problem(path, -1, "%v", err)
	}
	return nil
}
