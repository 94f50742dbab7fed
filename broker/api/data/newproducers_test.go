package data

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/server"
	"millrace/net/wire"
	"millrace/segment/batch"
)

func TestAUserWhoInventsProducersDoesNotKeepOutThoseOfAnother(t *testing.T) {
	f := newFixture(t, nil)
	f.publish(t, "t", 1)()
	produce := func(user string, producerID int64) int16 {
		w := batch.NewBuilder()
		w.ProducerID, w.ProducerEpoch, w.BaseSequence = producerID, 0, 0
		w.Add(time.Now().UnixMilli(), nil, nil)
		b, err := w.Build(nil)
		if err != nil {
			t.Fatal(err)
		}
		r := &server.Request{Conn: &server.Conn{}, Header: wire.RequestHeader{APIVersion: 9}, Arrived: time.Now()}
		r.Conn.SetPrincipal(server.Principal{Name: user, Mechanism: "PLAIN"})
		op := &produceOp{s: f.Service, checker: f.newCheckSession(), r: r, mayBlock: true}
		op.req = wire.ProduceRequest{Acks: 1, TimeoutMs: 60_000, Topics: []wire.ProduceTopic{
			{Name: []byte("t"), Partitions: []wire.ProducePartition{{Records: b}}},
		}}
		op.begin()
		op.appendAll()
		return op.results[0].err
	}
	id := int64(0)
	for produce("User:mallory", id) != kerr.PolicyViolation.Code {
		id++
		if id > 2*allowedProducers {
			t.Fatal("no producer was refused")
		}
	}
	if code := produce("User:alice", id+1); code != 0 {
		t.Errorf("another user's producer gets %v", kerr.ErrorForCode(code))
	}
}
