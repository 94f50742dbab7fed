package replication

import (
	"testing"

	"millrace/replication/isr"
	"millrace/segment"
)

// A wrong digit in leader-epoch-checkpoint can leave such an epoch.
func TestAHigherEpochWithoutRecordsDoesNotBlockALeader(t *testing.T) {
	for _, before := range [][]string{nil, {"a"}} {
		p := openAlone(t, ledBy(1, 0, 1))
		produce(t, p, isr.AcksAll, before...)
		must(t, p.Log().AssignLeaderEpoch(92))
		p.Update(ledBy(1, 6, 1))
		produce(t, p, isr.AcksAll, "b")
		if epoch := p.Log().LeaderEpoch(); epoch != 6 {
			t.Errorf("the log has epoch %d", epoch)
		}
	}
}

func TestALeaderWithRecordsOfAHigherEpochDoesNotLeadSilently(t *testing.T) {
	for _, replicas := range [][]int32{{1}, {1, 2}} {
		logged, reported := newLogBuffer(), make(result, 1)
		n := loneNode(t, NodeOptions{Logger: logged.logger(), OnFault: func() { reported <- nil }})
		p := openIn(t, n, openDir(t, segment.DirOptions{}), ledBy(1, 0, replicas...))
		_, err := p.Log().Append(record(t, "a"), 92)
		must(t, err)
		p.Update(ledBy(1, 6, replicas...))
		logged.await(t, "records of leader epoch 92")
		if epoch := p.Log().EpochForOffset(0); epoch != 92 {
			t.Errorf("the record has epoch %d", epoch)
		}
		if len(replicas) == 1 {
			must(t, p.CheckLeaderEpoch(6)) // the only copy stays readable
			continue
		}
		must(t, reported.await(t))
		wantErr(t, p.Err(), segment.ErrNewerEpoch)
		wantErr(t, p.CheckLeaderEpoch(6), segment.ErrNewerEpoch)
	}
}
