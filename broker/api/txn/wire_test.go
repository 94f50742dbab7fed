package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire/wiretest"
)

func TestMarkerAttemptMatchesTheGoldenBytes(t *testing.T) {
	attempt := markerAttempt{sender: 1, sequence: 2, leaderEpochs: []int32{3, 4}}
	wiretest.Check(wiretest.Open(t), "marker attempt", attempt, markerAttempt.encode, func(b []byte) (markerAttempt, error) {
		topic := kmsg.WriteTxnMarkersRequestMarkerTopic{Partitions: []int32{5, 6}}
		topic.UnknownTags.Set(10001, b)
		got, _ := attemptOf(&topic)
		return got, nil
	})
	wiretest.RequireFieldsSet(t, []any{attempt})
}
