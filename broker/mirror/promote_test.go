package mirror

import (
	"testing"

	"pgregory.net/rapid"

	"millrace/broker/extension/mirrors"
)

func TestOnlyACompleteAndHealthyCopyIsReadyForPromotion(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var copied mirrors.Topic
		var ends []int64
		var lacking int64
		ready := true
		for range rapid.IntRange(1, 3).Draw(t, "partitions") {
			p := mirrors.Partition{State: mirrors.Copying, Offset: 10}
			switch rapid.SampledFrom([]string{"", "behind", "ahead", "failing", "stopped"}).Draw(t, "fault") {
			case "behind":
				p.Offset, lacking, ready = 9, lacking+1, false
			case "ahead": // of the end that was read earlier, which must not make up for another partition
				p.Offset = 12
			case "failing":
				p.State, ready = mirrors.Failing, false
			case "stopped":
				p.State, ready = mirrors.Stopped, false
			}
			copied.Partitions, ends = append(copied.Partitions, p), append(ends, 10)
		}
		if rapid.Bool().Draw(t, "the source has a new partition") {
			ends, ready = append(ends, 0), false
		}
		var n notes
		if lag, _ := compareTopic(&n, copied, ends); lag != lacking || (len(n.Problems) == 0) != ready {
			t.Fatalf("got the lag %d and the problems %v, want %d and ready: %t", lag, n.Problems, lacking, ready)
		}
	})
}
