package election_test

import (
	"strings"
	"testing"
	"time"

	. "millrace/replication/election"
	"millrace/replication/isr"
)

func (f *fixture) reportSummary(broker isr.BrokerID, s isr.Summary) {
	query := LogQuery{broker, id, f.partition().LeaderEpoch}
	f.commit(f.LogReported(f.image, f.now, LogReport{query, f.member(broker).Epoch, s}))
}

func TestACrashedReplicaIsNotElectedOnItsOwnLogReportAlone(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	f.kill(2, 1, 3)
	f.restart(1)
	f.restart(2)
	f.report(1, 0, 3)
	f.report(2, 0, 3)
	f.wait(DefaultTimeouts().CandidateWait, 1, 2)
	equal(t, len(f.last.Blocked), 1)
	f.wait(time.Minute, 1, 2)
	f.want("leader=-1 isr=[] elr=[1 3]")
	equal(t, strings.Contains(WhyLeaderless(f.image, f.partition()), "start brokers [3]"), true)

	f.restart(3)
	f.report(3, 0, 5)
	f.want("leader=3 isr=[3] elr=[1]")
}

func TestAnyTwoReplicasSufficeAfterAllHaveFailedTogether(t *testing.T) {
	for down := isr.BrokerID(1); down <= 3; down++ {
		f := newFixture(t, isr.Flush, 1, 2, 3)
		f.Controller, _ = New(f.image, f.now, DefaultTimeouts())
		up := Without([]isr.BrokerID{1, 2, 3}, down)
		equal(t, f.register(f.registration(up[0])), ErrAwaitingBrokers)
		f.kill(down)
		f.restart(up[1])
		f.restart(up[0])
		f.want("leader=-1 isr=[] elr=[1 2 3]")
		f.report(up[0], 0, 4)
		f.report(up[1], 0, 5)
		f.wait(DefaultTimeouts().CandidateWait, up...)
		equal(t, f.partition().Leader, up[1])
	}
}

func TestTheLogOfAReplicaOutsideTheELRCountsInAnElection(t *testing.T) {
	for name, c := range map[string]struct {
		witness isr.Summary
		want    string
	}{
		"behind":             {isr.Summary{LastEpoch: 2, EndOffset: 4, StoredOffset: 4}, "leader=3 isr=[3] elr=[]"},
		"longer":             {isr.Summary{LastEpoch: 2, EndOffset: 7, StoredOffset: 7}, "leader=1 isr=[1] elr=[]"},
		"longer but damaged": {isr.Summary{LastEpoch: 2, EndOffset: 7}, "leader=3 isr=[3] elr=[]"},
		"of a later epoch":   {isr.Summary{LastEpoch: 3, EndOffset: 7, StoredOffset: 7}, "leader=3 isr=[3] elr=[]"},
		"knows of a loss":    {isr.Summary{LastEpoch: 3, EndOffset: 7, StoredOffset: 7, HighWatermark: 6}, "leader=-1 isr=[] elr=[3]"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, isr.Flush, 1, 2, 3)
			f.image.EditPartition(id).MinISR = 1
			f.kill(1, 2, 3)
			f.restart(1)
			f.restart(3)
			f.report(3, 2, 5)
			f.reportSummary(1, c.witness)
			f.want(c.want)
		})
	}
}

func TestAnEmptiedLogOutranksOneThatMayHaveDiverged(t *testing.T) {
	p := new(Partition)
	p.Replicas, p.ELR, p.Unverified = []isr.BrokerID{1, 2}, []isr.BrokerID{1, 2}, []isr.BrokerID{2}
	emptied := &LogReport{LogQuery{Broker: 1}, 0, isr.Summary{LastEpoch: isr.NoLeaderEpoch, EndOffset: 10, StoredOffset: 10, HighWatermark: 10}}
	for highWatermark, candidates := range map[int64]int{6: 1, 10: 2} {
		longer := &LogReport{LogQuery{Broker: 2}, 0, isr.Summary{LastEpoch: 2, EndOffset: 15, StoredOffset: 15, HighWatermark: highWatermark}}
		safe := SafeLeaders([]*LogReport{emptied, longer}, p)
		equal(t, len(safe), candidates)
		equal(t, safe[0], emptied)
	}
}

func TestRecordsThatAnUncleanElectionGaveUpDoNotReturn(t *testing.T) {
	p := new(Partition)
	p.Replicas, p.ELR, p.UncleanEpoch = []isr.BrokerID{1, 2}, []isr.BrokerID{1}, 5
	winner := &LogReport{LogQuery{Broker: 1}, 0, isr.Summary{LastEpoch: 3, EndOffset: 34, StoredOffset: 34}}
	for end, candidates := range map[int64]int{36: 1, 34: 2} {
		former := &LogReport{LogQuery{Broker: 2}, 0, isr.Summary{LastEpoch: 3, EndOffset: end, StoredOffset: end, HighWatermark: 34}}
		equal(t, len(SafeLeaders([]*LogReport{winner, former}, p)), candidates)
	}
}

// A replica whose disk was rolled back copies committed records again, and has them only in memory at first.
func TestAnUnverifiedLogThatIsNotFlushedLeadsOnlyIfNoOtherCan(t *testing.T) {
	for _, c := range []struct {
		unverified []isr.BrokerID
		otherEnd   int64
		want       isr.BrokerID
	}{{[]isr.BrokerID{1}, 35, 2}, {[]isr.BrokerID{1, 2}, 35, 2}, {[]isr.BrokerID{1, 2}, 34, 1}, {[]isr.BrokerID{1}, 30, 1}} {
		p := new(Partition)
		p.Replicas, p.ELR, p.Unverified = []isr.BrokerID{1, 2}, []isr.BrokerID{1, 2}, c.unverified
		unflushed := &LogReport{LogQuery{Broker: 1}, 0, isr.Summary{EndOffset: 35, StoredOffset: 34}}
		other := &LogReport{LogQuery{Broker: 2}, 0, isr.Summary{EndOffset: c.otherEnd, StoredOffset: c.otherEnd}}
		safe := SafeLeaders([]*LogReport{unflushed, other}, p)
		equal(t, safe[0].Broker, c.want) // the unflushed log comes first unless it is excluded
	}
}

func TestAnUnflushedLogGivesWayOnlyToOneThatContainsIt(t *testing.T) {
	p := new(Partition)
	p.Replicas, p.ELR, p.Unverified = []isr.BrokerID{1, 2, 3}, []isr.BrokerID{1, 3}, []isr.BrokerID{1}
	unflushed := &LogReport{LogQuery{Broker: 1}, 0, isr.Summary{EndOffset: 35, StoredOffset: 34}}
	flushed := &LogReport{LogQuery{Broker: 2}, 0, isr.Summary{EndOffset: 35, StoredOffset: 35}}
	shorter := &LogReport{LogQuery{Broker: 3}, 0, isr.Summary{EndOffset: 30, StoredOffset: 30}}
	safe := SafeLeaders([]*LogReport{unflushed, flushed, shorter}, p)
	equal(t, len(safe), 1)
	equal(t, safe[0], flushed)
}
