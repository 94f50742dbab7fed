package space

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// The ordinary reserve is a preallocated file that the Manager removes ("releases") when the disk is full, so that writes of a
// high Priority can go on.
//
// The emergency reserve is a second preallocated file. It helps when the ordinary reserve has been released, but another
// program has taken that space. A write that finds no space then draws from the emergency reserve, that is, shortens the
// file a little. Each priority must leave a part of the file for higher priorities: the same fraction as of the ordinary
// reserve (mustLeave). Manager.Restore refills the file when there is room again.
//
// Manager.emergencyBytes is the file's present size, and Manager.emergencyMissingBytes is what it lacks of its full size.

const (
	// EmergencyFile is the name of the emergency reserve in a log dir.
	EmergencyFile = ".reserve-emergency"

	// firstDrawBytes is what a write of unknown size takes from the emergency reserve at first. Each retry doubles it.
	firstDrawBytes = 16 << 10

	// xfsScale enlarges the emergency reserve and its shares on XFS, which creates a file only while some 250 KiB are
	// free. Each new file thus makes the Manager draw that much, and another program can take whatever the file does not
	// use. The emergency reserve is therefore used up much sooner than on other file systems.
	xfsScale = 4
)

// KeepEmergencyReserve makes the Manager keep an emergency reserve. It takes over an existing file, and brings the file
// to its full size if there is room. Call it after CreateReserve, before any other method.
func (m *Manager) KeepEmergencyReserve() {
	var st unix.Statfs_t
	if m.fs.Statfs(m.dir, &st) == nil && st.Type == unix.XFS_SUPER_MAGIC {
		m.emergencyScale = xfsScale
	}
	if fi, err := os.Stat(filepath.Join(m.dir, EmergencyFile)); err == nil {
		m.emergencyBytes = min(fi.Size(), m.fullEmergencyBytes())
	}
	m.emergencyMissingBytes.Store(m.fullEmergencyBytes() - m.emergencyBytes)
	m.refill()
}

func (m *Manager) fullEmergencyBytes() int64 { return m.emergencyScale * reserveBytes }

// refill brings the emergency reserve back to its full size, if the ordinary reserve exists and there is plenty of room.
// It ignores errors, because the next call tries again.
func (m *Manager) refill() {
	missingBytes := m.emergencyMissingBytes.Load()
	if missingBytes == 0 || m.released.Load() || !m.HasRoom(missingBytes) {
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
		m.emergencyMissingBytes.Store(0)
	}
}

// draw frees up to n bytes of the emergency reserve for priority p, and reports whether it has freed any. The ordinary
// reserve must have been released first.
func (m *Manager) draw(p Priority, n int64) bool {
	if !p.UsesReserve() || !m.released.Load() {
		return false
	}
	if m.wouldLeaveFree(reserveBytes, n) {
		// The disk has room for n bytes and a whole reserve besides. The ENOSPC has another cause, such as a lack of inodes, so
		// freeing more would not help.
		return false
	}
	m.emergencyMu.Lock()
	defer m.emergencyMu.Unlock()
	newSize := max(m.emergencyBytes-n, m.emergencyScale*mustLeave[p])
	if newSize >= m.emergencyBytes {
		return false // p has used up its share
	}
	fd, err := m.fs.Open(filepath.Join(m.dir, EmergencyFile), unix.O_RDWR)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	if m.fs.Truncate(fd, newSize) != nil {
		return false
	}
	missingBefore := m.emergencyMissingBytes.Swap(m.fullEmergencyBytes() - newSize)
	if missingBefore == 0 { // warn only at the first draw since the file was full
		m.log.Warn("disk is full and the space reserve is used up; using the emergency reserve", "dir", m.dir)
	}
	m.emergencyBytes = newSize
	return true
}

// drawAll is like draw, but frees nothing unless priority p may take all n bytes.
func (m *Manager) drawAll(p Priority, n int64) bool {
	maxMissingBytes := m.emergencyScale * (reserveBytes - mustLeave[p]) // how far p may shorten the full file
	if m.emergencyMissingBytes.Load()+n > maxMissingBytes {
		return false
	}
	return m.draw(p, n)
}
