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

	// brokerRetryTime is longer than the pause after which the broker repeats a refused write of priority Broker.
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

// HeadroomInUse reports whether priority Replica or Broker has needed a part of the headroom, which is not free again yet. A log
// must then keep producers out of the space that it has preallocated.
func (m *Manager) HeadroomInUse() bool { return m.headroom.inUse.Load() }

// checkHeadroom ends HeadroomInUse if the headroom is free again.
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
	allocating := m.shared.allocating.Add(n)
	if !m.shared.keepsHeadroom.Load() || p.UsesReserve() {
		return true
	}
	free, size, ok := m.measure()
	left := free - allocating
	if !ok || size == 0 || left >= m.headroomLeftBy(Data, size) {
		return true
	}
	if p != Data {
		h.inUse.Store(true)
	}
	if p != Broker && left < m.headroomLeftBy(p, size) {
		m.endAllocation(n)
		return false
	}
	return true
}

func (m *Manager) endAllocation(n int64) { m.shared.allocating.Add(-n) }
