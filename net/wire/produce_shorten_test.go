package wire

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// frameWithBatches returns a Produce frame with one topic for each list of batch sizes.
func frameWithBatches(version int16, topics ...[]int) []byte {
	req := &kmsg.ProduceRequest{Version: version, TransactionID: new("id")}
	for _, sizes := range topics {
		topic := kmsg.ProduceRequestTopic{Topic: "t"}
		topic.UnknownTags.Set(7, []byte("tag"))
		for i, n := range sizes {
			records := bytes.Repeat([]byte{byte(i)}, n)
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(i), Records: records})
		}
		req.Topics = append(req.Topics, topic)
	}
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("c")).AppendRequest(nil, req, 1)[4:]
}

func shortenInPieces(s *ProduceShortener, frame []byte, piece int) (kept []byte, err error) {
	for part := range slices.Chunk(frame, piece) {
		if kept, err = s.Shorten(append(kept, part...)); err != nil {
			break
		}
	}
	return kept, err
}

func TestAShortenedProduceKeepsTheBatchesThatFit(t *testing.T) {
	for version := int16(ProduceMinVersion); version <= ProduceMaxVersion; version++ {
		frame := frameWithBatches(version, []int{100, 20_000, 0, 1000}, nil, []int{1000, 70, 5000})
		want := frameWithBatches(version, []int{100, 61, 0, 1000}, nil, []int{61, 70, 61})
		for _, piece := range []int{1, 7, 1000, len(frame)} {
			s := &ProduceShortener{Limit: 2000}
			if got, err := shortenInPieces(s, frame, piece); !bytes.Equal(got, want) || s.Dropped() != len(frame)-len(want) {
				t.Errorf("v%d in pieces of %d: kept %d bytes and dropped %d, want to keep %d: %v",
					version, piece, len(got), s.Dropped(), len(want), err)
			}
		}
	}
}

func TestShorteningManySmallBatchesTakesLinearTime(t *testing.T) {
	const limit, batches = 8 << 20, 3000
	frame := frameWithBatches(9, slices.Concat([]int{limit - 100}, slices.Repeat([]int{200}, batches), []int{16 << 20}))
	began := time.Now()
	kept, err := (&ProduceShortener{Limit: limit}).Shorten(frame)
	// This takes milliseconds, unless each batch moves all that follows it.
	if took := time.Since(began); err != nil || len(kept) > limit+70*batches || took > 2*time.Second {
		t.Errorf("kept %d bytes after %v: %v", len(kept), took, err)
	}
}

func FuzzProduceShortener(f *testing.F) {
	f.Add(frameWithBatches(3, []int{300, 70}), uint8(0))
	f.Add(frameWithBatches(13, slices.Repeat([]int{70}, 100)), uint8(50))
	f.Fuzz(func(t *testing.T, frame []byte, piece uint8) {
		s := &ProduceShortener{Limit: 200}
		kept, err := shortenInPieces(s, frame, 1+int(piece))
		if err == nil && (len(kept) > s.MaxBytes() || len(kept)+s.Dropped() != len(frame)) {
			t.Errorf("of %d bytes, %d were kept and %d dropped", len(frame), len(kept), s.Dropped())
		}
	})
}
