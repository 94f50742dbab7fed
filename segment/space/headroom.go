package space

import (
	"sync/atomic"
	"time"

	"millrace/net/wait"
)

// The headroom is free disk space that producers must leave for the broker's own writes. A queue may delete its oldest record
// only after the broker has stored a copy, such as a dead letter or the copy that delivers a delayed message. If producers
// filled the disk, those copies would find no space, and nothing could be deleted.
//
// The Priority of an allocation says how much of the headroom it may take:
//
//	Data     producers' records take none
//	Replica  a follower's records take up to half, so that it stays in sync until its leader has stopped the producers
//	Broker   the broker's copies may take all

const (
	// The headroom is the size of the file system divided by headroomDivisor, and at most maxHeadroomBytes.
	headroomDivisor  = 8
	maxHeadroomBytes = 512 << 20

	// brokerRetryTime is how long priority Data gets no space after priority Broker was refused. It is longer than the
	// pause after which the broker repeats a refused write, so that the repeated write finds any space that was freed
	// meanwhile.
	brokerRetryTime = 5 * time.Second
)

// headroom is the state of the headroom in one log dir.
type headroom struct {
	inUse           atomic.Bool // see HeadroomInUse
	brokerRefusedAt wait.Moment // when priority Broker last found no space
}

// headroomToLeave returns how many bytes priority p must leave free on a file system of the given size.
func (m *Manager) headroomToLeave(p Priority, size int64) int64 {
	whole := min(size/headroomDivisor, maxHeadroomBytes)
	switch {
	case !m.shared.keepsHeadroom.Load() || p >= Broker:
		return 0
	case p == Replica:
		return whole / 2
	}
	return whole
}

// KeepHeadroom makes the producers of all log dirs on the file system leave the headroom free from now on.
func (m *Manager) KeepHeadroom() { m.shared.keepsHeadroom.Store(true) }

// HeadroomInUse reports whether priority Replica or Broker has needed a part of the headroom, and the headroom is not
// completely free again yet. Space that a log has preallocated may then be headroom, so the log must keep producers from
// writing to it.
func (m *Manager) HeadroomInUse() bool { return m.headroom.inUse.Load() }

// checkHeadroom resets HeadroomInUse to false if the whole headroom is free again, or if the free space is unknown.
func (m *Manager) checkHeadroom() {
	if !m.HeadroomInUse() {
		return
	}
	free, size, ok := m.measureSpace()
	if !ok || free-m.shared.allocatingBytes.Load() >= m.headroomToLeave(Data, size) {
		m.headroom.inUse.Store(false)
	}
}

// beginAllocation reports whether the headroom allows priority p to allocate n bytes. If so, the caller must call
// endAllocation when the file system has answered.
func (m *Manager) beginAllocation(p Priority, n int64) bool {
	h := &m.headroom
	if p == Data && h.brokerRefusedAt.Age() < brokerRetryTime { // keep freed space for the retry of the refused Broker write
		return false
	}
	// Count this allocation together with the others in progress, which the measured free space may not show yet.
	allocating := m.shared.allocatingBytes.Add(n)
	if !m.shared.keepsHeadroom.Load() || p.UsesReserve() {
		return true // no headroom is kept, or p ranks above Broker and so is exempt from it
	}
	free, size, ok := m.measureSpace()
	freeAfter := free - allocating
	if !ok || size == 0 || freeAfter >= m.headroomToLeave(Data, size) {
		return true // the space is unknown, or the whole headroom (what Data must leave) stays free
	}
	// The allocation reaches into the headroom.
	if p != Data {
		h.inUse.Store(true)
	}
	if p == Broker {
		return true // it may take all of the headroom, so only the file system can refuse it
	}
	if freeAfter < m.headroomToLeave(p, size) {
		m.endAllocation(n)
		return false
	}
	return true
}

func (m *Manager) endAllocation(n int64) { m.shared.allocatingBytes.Add(-n) }
