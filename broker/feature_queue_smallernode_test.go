//go:build long

package broker_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/decompress"
	"millrace/broker/feature/queue/header"
	"millrace/segment/batch"
)

// largeBatchWithADelayedMessage returns a compressed batch with one delayed message, followed by 60 records of 1 MiB.
func largeBatchWithADelayedMessage() *batch.Builder {
	b := batch.NewBuilder()
	b.Codec = batch.Zstd
	b.Add(time.Now().UnixMilli(), nil, []byte("delayed"), textHeader(header.DelayMs, 3_600_000))
	for range 60 {
		b.Add(time.Now().UnixMilli()+1, nil, make([]byte, 1<<20))
	}
	return b
}

func TestABatchThatIsTooLargeForTheNodeWaitsAndIsNotSkipped(t *testing.T) {
	t.Parallel()
	output, code := inChild(t, func() {
		q := newShareQueue(t, nil, "queue.features", "delay")
		q.initialize(0, 0)
		q.append(largeBatchWithADelayedMessage())

		q.restartWithMemory(256 << 20)
		m := q.member("m")
		q.await("the node says why it cannot read the batch", func() bool {
			m.Do(m.request())
			return q.hasLogged(decompress.ErrNodeTooSmall.Error())
		})
		if q.hasLogged("corrupt") {
			t.Fatal("the batch was taken for a corrupt one")
		}

		q.restartWithMemory(8 << 30)
		q.awaitWaiting(q.client(), 1, 1)
		reader := q.client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t"))
		for got := 0; got < 60; q.must(q.ctx.Err()) {
			got += reader.PollFetches(q.ctx).NumRecords()
		}
	})
	if code != 0 {
		t.Fatalf("exit code %d; output:\n%s", code, output)
	}
}

func TestADelayedMessageInABatchThatIsTooLargeForTheNodeIsNotForgotten(t *testing.T) {
	t.Parallel()
	output, code := inChild(t, func() {
		q := newShareQueue(t, nil, "queue.features", "delay")
		q.append(largeBatchWithADelayedMessage())

		q.restartWithMemory(256 << 20)
		q.await("the node says why it cannot read the batch", func() bool { return q.hasLogged(decompress.ErrNodeTooSmall.Error()) })
		if q.hasLogged("skipping a batch") {
			t.Fatal("the index lacks the message, so retention may delete it")
		}
	})
	if code != 0 {
		t.Fatalf("exit code %d; output:\n%s", code, output)
	}
}
