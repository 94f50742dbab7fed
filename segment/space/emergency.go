package space

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	// EmergencyFile is the name of the emergency reserve in a log dir.
	EmergencyFile = ".reserve-emergency"

	// firstDraw is what a write of unknown size takes from the emergency reserve at first. Each retry doubles it.
	firstDraw = 16 << 10

	// xfsScale enlarges the emergency reserve and its shares on XFS, which creates a file only while some 250 KiB are free.
	// Another program can take what the file leaves of those, so the reserve is used up much sooner.
	xfsScale = 4
)

// KeepEmergencyReserve adds the emergency reserve. Call it after CreateReserve, before any other method.
func (m *Manager) KeepEmergencyReserve() {
	var st unix.Statfs_t
	if m.fs.Statfs(m.dir, &st) == nil && st.Type == unix.XFS_SUPER_MAGIC {
		m.emergencyScale = xfsScale
	}
	if fi, err := os.Stat(filepath.Join(m.dir, EmergencyFile)); err == nil {
		m.emergencyBytes = min(fi.Size(), m.fullEmergencyBytes())
	}
	m.missing.Store(m.fullEmergencyBytes() - m.emergencyBytes)
	m.refill()
}

func (m *Manager) fullEmergencyBytes() int64 { return m.emergencyScale * reserveBytes }

// refill brings the emergency reserve back to its size, if there is plenty of room. After an error, the next call tries
// again.
func (m *Manager) refill() {
	if n := m.missing.Load(); n == 0 || m.released.Load() || !m.HasRoom(n) {
		return
	}
	m.emergencyMu.Lock()
	defer m.emergencyMu.Unlock()
	fd, err := m.fs.Open(filepath.Join(m.dir, EmergencyFile), unix.O_RDWR|unix.O_CREAT)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	if m.fs.Fallocate(fd, 0, m.fullEmergencyBytes()) == nil {
		m.emergencyBytes = m.fullEmergencyBytes()
		m.missing.Store(0)
	}
}

// draw frees up to n bytes of the emergency reserve, and reports whether it has freed any. It frees none unless the
// ordinary reserve is released and free blocks are short. It would not help a file system that lacks inodes, for example.
func (m *Manager) draw(p Priority, n int64) bool {
	if !p.UsesReserve() || !m.released.Load() || m.leaves(reserveBytes, n) {
		return false
	}
	m.emergencyMu.Lock()
	defer m.emergencyMu.Unlock()
	size := max(m.emergencyBytes-n, m.emergencyScale*mustLeave[p])
	if size >= m.emergencyBytes {
		return false
	}
	fd, err := m.fs.Open(filepath.Join(m.dir, EmergencyFile), unix.O_RDWR)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	if m.fs.Truncate(fd, size) != nil {
		return false
	}
	if m.missing.Swap(m.fullEmergencyBytes()-size) == 0 {
		m.log.Warn("disk is full and the space reserve is used up; using the emergency reserve", "dir", m.dir)
	}
	m.emergencyBytes = size
	return true
}

// drawAll is like draw, but frees nothing unless priority p may take all n bytes.
func (m *Manager) drawAll(p Priority, n int64) bool {
	return m.missing.Load()+n <= m.emergencyScale*(reserveBytes-mustLeave[p]) && m.draw(p, n)
}
