package space

import (
	"sync/atomic"
	"time"

	"millrace/net/wait"
)

const (
	// The headroom is the size of the file system divided by headroomDivisor, and at most maxHeadroomBytes.
	headroomDivisor  = 8
	maxHeadroomBytes = 512 << 20

	// brokerRetryTime is how long priority Data gets no space after priority Broker was refused. It is longer than the
	// pause after which the broker repeats a refused write, so that the repeated write finds any space that was freed
	// meanwhile.
	brokerRetryTime = 5 * time.Second
)

// headroom is the free space that producers leave for the broker's own writes: dead letters and copies of delayed messages.
type headroom struct {
	inUse   atomic.Bool // see HeadroomInUse
	refused wait.Moment // when priority Broker last found no space
}

// headroomLeftBy returns how many bytes priority p must leave free on a file system of the given size.
func (m *Manager) headroomLeftBy(p Priority, size int64) int64 {
	all := min(size/headroomDivisor, maxHeadroomBytes)
	switch {
	case !m.shared.keepsHeadroom.Load() || p >= Broker:
		return 0
	case p == Replica:
		return all / 2
	}
	return all
}

// KeepHeadroom makes the producers of all log dirs on the file system leave the headroom free from now on.
func (m *Manager) KeepHeadroom() { m.shared.keepsHeadroom.Store(true) }

// HeadroomInUse reports whether priority Replica or Broker has needed a part of the headroom, and the headroom is not
// completely free again yet. Space that a log has preallocated may then be headroom, so the log must keep producers from
// writing to it.
func (m *Manager) HeadroomInUse() bool { return m.headroom.inUse.Load() }

// checkHeadroom ends HeadroomInUse if the whole headroom is free again, or if the free space is unknown.
func (m *Manager) checkHeadroom() {
	if !m.HeadroomInUse() {
		return
	}
	free, size, ok := m.measure()
	if !ok || free-m.shared.allocating.Load() >= m.headroomLeftBy(Data, size) {
		m.headroom.inUse.Store(false)
	}
}

// beginAllocation reports whether the headroom allows priority p to allocate n bytes. If so, the caller must call
// endAllocation when the file system has answered.
func (m *Manager) beginAllocation(p Priority, n int64) bool {
	h := &m.headroom
	if p == Data && h.refused.Age() < brokerRetryTime { // keep freed space for the retry of the refused Broker write
		return false
	}
	// Count this allocation together with the others in progress, which the measured free space may not show yet.
	allocating := m.shared.allocating.Add(n)
	if !m.shared.keepsHeadroom.Load() || p.UsesReserve() {
		return true // no headroom is kept, or p ranks above it
	}
	free, size, ok := m.measure()
	left := free - allocating
	if !ok || size == 0 || left >= m.headroomLeftBy(Data, size) {
		return true // the space is unknown, or the whole headroom (what Data must leave) stays free
	}
	// The allocation reaches into the headroom.
	if p != Data {
		h.inUse.Store(true)
	}
	if p == Broker {
		return true // it may take all of the headroom, so only the file system can refuse it
	}
	if left < m.headroomLeftBy(p, size) {
		m.endAllocation(n)
		return false
	}
	return true
}

func (m *Manager) endAllocation(n int64) { m.shared.allocating.Add(-n) }
