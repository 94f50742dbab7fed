package data

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/replication/election"
	"millrace/segment/batch"
)

func TestABatchBehindARefusedOneGetsThatRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recentRefusals
		want := func(what string, producer int64, epoch int16, sequence int32, err, want *kerr.Error) {
			t.Helper()
			builder := batch.NewBuilder()
			builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence = producer, epoch, sequence
			builder.Add(1, nil, nil)
			b, _ := builder.Build(nil)
			res := produceResult{err: err.Code}
			r.recordOrRewrite(election.PartitionID{}, b, &res)
			if res.err != want.Code {
				t.Errorf("%s: %v, want %v", what, kerr.ErrorForCode(res.err), want)
			}
		}
		gap, tooFew := kerr.OutOfOrderSequenceNumber, kerr.NotEnoughReplicas
		want("a gap without a refusal", 7, 0, 11, gap, gap)
		want("a permanent refusal", 7, 0, 10, kerr.InvalidRecord, kerr.InvalidRecord)
		want("a gap behind it", 7, 0, 11, gap, gap)
		want("a transient refusal", 7, 0, 10, tooFew, tooFew)
		want("a gap behind it", 7, 0, 11, gap, tooFew)
		want("the refused batch", 7, 0, 10, gap, gap)
		want("another producer", 8, 0, 11, gap, gap)
		want("another epoch", 7, 1, 11, gap, gap)
		time.Sleep(refusalTimeout - time.Millisecond)
		want("the end of the pipeline", 7, 0, 14, gap, tooFew)
		time.Sleep(time.Millisecond)
		want("a gap that stays", 7, 0, 11, gap, gap)
		r.recordOrRewrite(election.PartitionID{}, batch.Batch("short"), &produceResult{err: tooFew.Code})
	})
}
