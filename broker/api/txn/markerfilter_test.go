package txn

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAMarkerCannotOvertakeItsCopyOrReachAnotherTopic(t *testing.T) {
	replica := Replica{TopicID: [16]byte{1}, LeaderEpoch: 3}
	topic := &kmsg.WriteTxnMarkersRequestMarkerTopic{Partitions: []int32{0}}
	topic.UnknownTags.Set(topicIDTag, replica.TopicID[:])
	topic.UnknownTags.Set(attemptTag, markerAttempt{sender: 1, sequence: 1, leaderEpochs: []int32{3}}.encode())
	filter := new(MarkerFilter).Topic(7, topic)
	var writes []func(int16)
	send := func(r Replica) (code int16) {
		filter(0, r, func(done func(int16)) { writes = append(writes, done) }, func(c int16) { code = c })
		return code
	}
	if send(Replica{TopicID: [16]byte{2}, LeaderEpoch: 3}) == 0 {
		t.Error("a topic with another ID has accepted the marker")
	}
	send(replica)
	if send(replica) == 0 {
		t.Error("a copy has succeeded while the marker was waiting")
	}
	writes[0](kerr.RequestTimedOut.Code)
	send(replica)
	writes[1](0)
	if code := send(replica); code != 0 || len(writes) != 2 {
		t.Errorf("the last copy got the code %d, and the marker was written %d times", code, len(writes))
	}
}

func FuzzMarkerAttempt(f *testing.F) {
	f.Add(markerAttempt{1, 2, []int32{3, 4}}.encode(), uint8(2))
	f.Fuzz(func(t *testing.T, field []byte, partitions uint8) {
		topic := &kmsg.WriteTxnMarkersRequestMarkerTopic{Partitions: make([]int32, partitions)}
		topic.UnknownTags.Set(attemptTag, field)
		if a, ok := attemptOf(topic); ok && !bytes.Equal(a.encode(), field) {
			t.Errorf("%x is decoded as %+v", field, a)
		}
	})
}
