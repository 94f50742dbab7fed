package balance_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "millrace/broker/cluster/controller/balance"
)

// simulation is a cluster in which a step takes a second, and a move ends after a few steps if its brokers are up.
type simulation struct {
	*Cluster
	t        *testing.T
	executor Executor
	goals    Goals
	now      time.Duration
	original map[PartitionID][]Replica // of the moves in progress
	copied   int64
	emptied  []int32
}

func newSimulation(t *testing.T, s Shape) *simulation {
	goals := Goals{AutoInterval: time.Minute, BrokerWait: 30 * time.Second, MaxMoves: 4}
	return &simulation{Cluster: s.New(random(1)), t: t, goals: goals, original: map[PartitionID][]Replica{}}
}

func (s *simulation) partition(id PartitionID) *Partition {
	return &s.Partitions[slices.IndexFunc(s.Partitions, func(p Partition) bool { return p.PartitionID == id })]
}

func (s *simulation) isDown(id int32) bool { return s.Broker(id).Status != Up }

// observe returns a copy in which the brokers that are down have reported no logs.
func (s *simulation) observe() *Cluster {
	c := s.After(nil)
	for i := range c.Partitions {
		p := &c.Partitions[i]
		p.Replicas = slices.Clone(p.Replicas)
		for j, r := range p.Replicas {
			if s.isDown(r.Broker) {
				p.Replicas[j].Dir = ""
			}
		}
		if s.isDown(p.Leader) {
			p.Leader = p.ISR[slices.IndexFunc(p.ISR, func(id int32) bool { return !s.isDown(id) })]
		}
	}
	return c
}

func (s *simulation) step() {
	s.now += time.Second
	incoming := map[int32]int{}
	for i := range s.Partitions {
		p := &s.Partitions[i]
		if !p.Moving() || (i+int(s.now.Seconds()))%3 != 0 {
			continue
		}
		for _, id := range p.Adding {
			if !s.isDown(id) && !slices.Contains(p.ISR, id) {
				s.copied, p.ISR = s.copied+p.Bytes, append(p.ISR, id)
			}
		}
		if !slices.ContainsFunc(p.Adding, func(id int32) bool { return !slices.Contains(p.ISR, id) }) {
			s.endMove(p, p.Replicas)
		}
	}
	draining := slices.ContainsFunc(s.Brokers, func(b Broker) bool { return b.Mode == Draining })
	if !s.executor.Due(s.now, s.goals, draining) {
		return
	}
	a := s.executor.Step(s.now, s.observe(), s.goals)
	for _, id := range a.Cancel {
		s.endMove(s.partition(id), s.original[id])
	}
	for _, m := range a.Start {
		p := s.partition(m.PartitionID)
		if !p.Moving() {
			s.original[p.PartitionID] = p.Replicas
		}
		from, to := BrokerIDs(s.original[p.PartitionID]), BrokerIDs(m.To)
		p.Replicas = slices.Clone(m.To)
		for i := range p.Replicas {
			p.Replicas[i].Dir = "/disk0"
		}
		p.Adding = slices.DeleteFunc(slices.Clone(to), func(id int32) bool { return slices.Contains(from, id) })
		p.Removing = slices.DeleteFunc(from, func(id int32) bool { return slices.Contains(to, id) })
	}
	for _, p := range s.Partitions {
		for _, id := range p.Adding {
			if slices.Contains(p.ISR, id) {
				continue
			}
			if incoming[id]++; incoming[id] > s.goals.MaxMoves {
				s.t.Fatalf("broker %d receives more than %d replicas at once", id, s.goals.MaxMoves)
			}
		}
	}
	s.emptied, s.goals.Balance = a.Emptied, s.goals.Balance && !a.Balanced
}

func (s *simulation) endMove(p *Partition, replicas []Replica) {
	p.Replicas, p.Adding, p.Removing, p.ISR, p.Leader = replicas, nil, nil, BrokerIDs(replicas), replicas[0].Broker
}

func (s *simulation) run(steps int) {
	for range steps {
		s.step()
	}
}

func (s *simulation) runUntil(what string, done func() bool) {
	s.t.Helper()
	for limit := s.now + time.Hour; !done(); s.step() {
		if s.now > limit {
			s.t.Fatalf("no end to the wait until %s", what)
		}
	}
}

func (s *simulation) finishBalance() {
	s.t.Helper()
	s.runUntil("the balance has ended", func() bool { return !s.goals.Balance })
	s.wantEven()
}

func (s *simulation) wantEven() {
	s.t.Helper()
	if spread := SpreadOf(s.Cluster); max(spread.Bytes, spread.Leaders) > Goal {
		s.t.Errorf("%+v", spread)
	}
	if i := slices.IndexFunc(s.Partitions, func(p Partition) bool { return p.Moving() }); i >= 0 {
		s.t.Errorf("%v is still moving", s.Partitions[i])
	}
}

var grown = Shape{Brokers: 6, Empty: 2, Partitions: 200, Replicas: 3, SizeSpread: 0.5}

func TestABalanceCopiesLittleExtraDataAcrossFailovers(t *testing.T) {
	s := newSimulation(t, grown)
	least := LeastBytes(s.Cluster)
	s.goals.Balance = true
	for range 4 {
		s.run(7)
		s.executor = Executor{}
	}
	s.finishBalance()
	if cost := float64(s.copied) / least; cost > 1.2 {
		t.Errorf("copied %.2f times the least bytes", cost)
	}
}

func TestABalanceWaitsForARestartingTarget(t *testing.T) {
	s := newSimulation(t, grown)
	s.goals.Balance = true
	s.run(2)
	s.Broker(6).Status = Down
	before := s.copied
	s.run(20)
	if s.copied == before {
		t.Error("the moves to the other broker have stopped")
	}
	s.runUntil("the balance says what it waits for", func() bool { return strings.Contains(s.executor.Wait().Reason, "broker 6, which is down") })
	s.Broker(6).Status = Up
	s.finishBalance()
	if s.executor.Wait() != (Wait{}) {
		t.Errorf("the balance has ended, but says %+v", s.executor.Wait())
	}
}

func TestABalanceGivesUpOnADeadTarget(t *testing.T) {
	s := newSimulation(t, grown)
	s.goals.Balance = true
	s.run(2)
	s.Broker(6).Status = Down
	s.finishBalance()
}

func TestADrainOutlastsItsSourceATargetAndTheController(t *testing.T) {
	s := newSimulation(t, grown)
	s.SetMode(Draining, 1)
	s.run(2)
	s.Broker(1).Status, s.Broker(6).Status, s.executor = Down, Down, Executor{}
	s.runUntil("broker 1 is empty", func() bool { return slices.Equal(s.emptied, []int32{1}) })
}

func TestABlockedDrainSaysWhyAndResumes(t *testing.T) {
	s := newSimulation(t, Shape{Brokers: 4, Empty: 1, Partitions: 20, Replicas: 3})
	s.SetMode(Draining, 1)
	s.Broker(4).Disks[0].FreeBytes = 0
	s.run(5)
	if !errors.Is(s.executor.Obstacle(), ErrDiskFull) || s.copied > 0 {
		t.Errorf("copied %d bytes, and the obstacle is %v", s.copied, s.executor.Obstacle())
	}
	wait := s.executor.Wait()
	if wait.Topic == "" || !strings.Contains(wait.Reason, "not enough disk space: "+wait.Topic) {
		t.Errorf("the drain says %+v", wait)
	}
	s.Broker(4).Disks[0].FreeBytes = s.Broker(4).Disks[0].TotalBytes
	s.runUntil("broker 1 is empty", func() bool { return len(s.emptied) > 0 })
}

func TestAnOperatorsStalledMoveIsNeitherCancelledNorAwaited(t *testing.T) {
	s := newSimulation(t, grown)
	p := &s.Partitions[0]
	p.Replicas, p.Adding = append(p.Replicas, Replica{Broker: 6}), []int32{6}
	s.Broker(6).Status, s.goals.Balance = Down, true
	s.runUntil("the balance has ended", func() bool { return !s.goals.Balance })
	if !p.Moving() {
		t.Error("the move was cancelled")
	}
}

func TestAutomaticBalanceWaitsUntilAllBrokersServe(t *testing.T) {
	s := newSimulation(t, grown)
	s.goals.Auto = true
	s.SetMode(Maintenance, 1)
	s.run(200)
	if s.copied > 0 {
		t.Error("replicas have moved during maintenance")
	}
	s.SetMode(Serving, 1)
	s.run(400)
	s.wantEven()
	before := s.copied
	s.run(400)
	if s.copied != before {
		t.Error("replicas have moved in an even cluster")
	}
}

func TestLogDirsGiveSizesAndReserveSpaceForCopies(t *testing.T) {
	dir := func(path string, bytes int64, future bool) kmsg.DescribeLogDirsResponseDir {
		logs := []kmsg.DescribeLogDirsResponseDirTopicPartition{{Size: bytes, IsFuture: future}}
		return kmsg.DescribeLogDirsResponseDir{
			Dir: path, TotalBytes: 1000, UsableBytes: 500, Topics: []kmsg.DescribeLogDirsResponseDirTopic{{Topic: "t", Partitions: logs}},
		}
	}
	c := &Cluster{
		Brokers:    []Broker{{ID: 1}, {ID: 2}, {ID: 3}},
		Partitions: []Partition{NewPartition(PartitionID{Topic: "t", Index: 0}, 1, []int32{1, 2, 3}, []int32{1}, []int32{2}, []int32{3})},
	}
	c.SetLogDirs(map[int32]*kmsg.DescribeLogDirsResponse{
		1: {Dirs: []kmsg.DescribeLogDirsResponseDir{dir("/new", 30, true), dir("/old", 100, false)}},
		2: {Dirs: []kmsg.DescribeLogDirsResponseDir{dir("/d", 10, false)}},
	})
	if p := c.Partitions[0]; p.Bytes != 100 || p.BytesToCopy != 160 || !slices.Equal(p.Replicas, []Replica{{Broker: 1, Dir: "/new"}, {Broker: 2, Dir: "/d"}}) {
		t.Errorf("got %#v", p)
	}
	if b := c.Brokers; b[0].Disks[0].FreeBytes != 430 || b[1].Disks[0].FreeBytes != 410 || b[2].Status != Down {
		t.Errorf("got %+v", b)
	}
}
