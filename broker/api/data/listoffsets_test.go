package data

import (
	"errors"
	"testing"
	"time"

	"millrace/net/server"
	"millrace/replication"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/segmenttest"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func appendAt(t *testing.T, p *replication.Partition, timestamp int64) {
	t.Helper()
	w := batch.NewBuilder()
	w.Add(timestamp, nil, []byte("v"))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = p.AppendAsLeader(b, segment.TxnRules{}, isr.AcksLeader, nil, 0)
	for errors.Is(err, segment.ErrWouldBlock) && p.Await(err, time.Minute) { // the first append opens files
		_, err = p.AppendAsLeader(b, segment.TxnRules{}, isr.AcksLeader, nil, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheLargestTimestampIsFoundWhileItsRecordIsBeingWritten(t *testing.T) {
	disk := segmenttest.NewDisk()
	s := newFixture(t, disk)
	defer disk.Resume()
	s.publish(t, "t", 1)()
	p := s.opts.Replicas.Partition("t", 0)

	disk.Hold()
	appendAt(t, p, 5000)
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = 11
	asked := kmsg.NewListOffsetsRequestTopic()
	asked.Topic, asked.Partitions = "t", []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: maxTimestamp, CurrentLeaderEpoch: -1}}
	req.Topics = append(req.Topics, asked)
	answer := make(chan kmsg.ListOffsetsResponseTopicPartition, 1)
	go func() { answer <- s.ListOffsets(server.Client{}, req).Topics[0].Partitions[0] }()
	for p.Watched() == 0 && len(answer) == 0 {
		time.Sleep(time.Millisecond)
	}
	disk.Resume()
	if a := <-answer; a.ErrorCode != 0 || a.Offset != 0 || a.Timestamp != 5000 {
		t.Errorf("error %d, offset %d, timestamp %d; want the record at offset 0 with 5000", a.ErrorCode, a.Offset, a.Timestamp)
	}
}
