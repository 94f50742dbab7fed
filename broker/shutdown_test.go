package broker_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"

	"millrace/broker/brokertest"
	"millrace/net/peer"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A producer that has more requests on their way when the broker stops gets every answer all the same. Closing its socket
// with requests unread would have the kernel throw away the answers that the client has not taken yet, and a producer
// that is not idempotent sends those batches again.
func TestAShutdownLosesNoAcknowledgement(t *testing.T) {
	n := brokertest.Start(t, nil)
	admin := n.Dial(t)
	admin.CreateTopic("t", 1)
	c := n.Dial(t)
	recs := records(t, 1, nil)
	many := bytes.Repeat(c.Frame(produceRequest(11, -1, "t", 0, recs)), 1000) // so that there are always more on their way
	wrote := make(chan error, 1)
	go func() {
		for {
			if _, err := c.Write(many); err != nil {
				wrote <- err
				return
			}
		}
	}()
	// The client reads nothing meanwhile, and its socket has room for a fraction of the answers.
	const appended = 10_000
	wait := fetchRequest(fetchPart{topic: "t", max: 16 << 20})
	wait.MaxWaitMillis, wait.MinBytes, wait.MaxBytes = 15_000, int32(appended*len(recs)), 16<<20
	if got := len(admin.Do(wait).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches); got < appended*len(recs) {
		t.Fatalf("%d bytes in the log, want %d batches of %d", got, appended, len(recs))
	}

	down := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		down <- n.Shutdown(ctx)
	}()
	for { // until the broker has begun to stop
		probe, err := net.Dial("tcp", n.Addr)
		if err != nil {
			break
		}
		_ = probe.Close()
	}
	// The broker waits only a second for the client, so the answers are counted afterwards.
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	received, err := io.ReadAll(c)
	if err != nil {
		t.Errorf("after %d bytes: %v, want the end of the stream", len(received), err)
	}
	select {
	case err := <-wrote: // many clients give up here, with answers unread
		t.Errorf("after %d bytes: %v", len(received), err)
	default:
		_ = c.Close()
		<-wrote
	}
	if err := <-down; err != nil {
		t.Error(err)
	}
	var answers int64
	for r := bytes.NewReader(received); r.Len() > 0; answers++ {
		if b, err := peer.ReadFrame(r, nil, 1<<10); err != nil || len(b) < 4 {
			t.Fatalf("answer %d has %d bytes: %v", answers, len(b), err)
		}
	}
	n.Restart(t)
	if end := listOffsets(n.Dial(t), 7, "t", -1).Offset; end != answers {
		t.Errorf("%d batches in the log, %d of them acknowledged", end, answers)
	}
}
