package clustertest

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// wantTrimmedTo deletes the records of t below offset, and checks the low watermark in the response.
func (c *delayCluster) wantTrimmedTo(offset, want int64) {
	c.t.Helper()
	got := c.Node(1).deleteRecords("t", offset)
	wantCode(c.t, "DeleteRecords", got.ErrorCode, nil)
	if got.LowWatermark != want {
		c.t.Fatalf("deleting the records below %d has moved the low watermark to %d, want %d", offset, got.LowWatermark, want)
	}
}

func TestDeleteRecordsCarriesWaitingMessagesForward(t *testing.T) {
	for _, durability := range []string{"flush", "async"} {
		t.Run(durability, func(t *testing.T) {
			single := durability == "async"
			c := startDelay(t, single, "durability", durability)
			c.send(delayedBy(time.Hour, "waiting"), delayRecord("consumed"))
			c.wantTrimmedTo(2, 2)
			c.wantTrimmedTo(-1, 3) // the copy is carried again
			c.Crash(c.Node(1))
			if single {
				c.Start(c.Node(1))
			}
			c.wantWaiting("waiting")
		})
	}
}

func TestDeleteRecordsStopsAtWaitingMessagesThatItCannotCarry(t *testing.T) {
	c := startDelay(t, true)
	c.send(delayRecord("consumed"))
	producer := c.Client(kgo.TransactionalID("a"))
	must(t, producer.BeginTransaction())
	must(t, producer.ProduceSync(t.Context(), delayedBy(time.Hour, "uncommitted")).FirstErr())
	c.wantTrimmedTo(-1, 1)
	c.commitTransaction(producer)
	c.Node(1).awaitMetric("delay_waiting_messages", 1)

	var many []*kgo.Record
	for i := range 2000 {
		many = append(many, delayedBy(time.Hour, fmt.Sprint(i)))
	}
	c.sendAsOneBatch(many...)
	c.wantTrimmedTo(-1, 1)
	c.Node(1).awaitMetric("delay_waiting_messages", 2001)
}
