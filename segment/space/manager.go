package space

import (
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

// Three kinds of space are set aside for a full disk (see the package comment):
//
//   - The reserve is a preallocated file. To release it is to remove the file, so that important writes can use its space.
//   - The emergency reserve is a second file, which is shortened step by step if the released space does not suffice.
//   - The headroom is free space that producers must leave, so that the broker can copy old records and then delete them.
//
// A disk that fills up and recovers goes through these steps:
//
//  1. Allocate refuses producers, because only the headroom is left or the disk is full. Full now reports true.
//  2. An important write, such as an offset commit, finds no space. Retry releases the reserve and repeats the write.
//  3. While the reserve is released, only the priorities from Marker up get space, and each leaves some for the higher ones. Of
//     the 4 MiB, Marker leaves 2 MiB, Internal leaves 1 MiB, and Metadata may take all.
//  4. Files are deleted. The periodic call of Restore finds room and recreates the reserve, so producers may allocate again.

const (
	// ReserveFile is the name of the reserve in a log dir.
	ReserveFile = ".reserve"

	// reserveBytes is the size of the reserve.
	reserveBytes = 4 << 20
	// optionalBytes is the part of the released reserve that optional files may take (see CanSpare).
	optionalBytes = 1 << 20
	// ampleInodes is enough for the files of a few new logs.
	ampleInodes = 32
)

// Priority says how much of the headroom and of the released reserve an allocation may use.
type Priority uint8

const (
	Data     Priority = iota // records of ordinary topics
	Replica                  // records of ordinary topics that a follower copies from its leader
	Broker                   // dead letters and copies of delayed messages, which let the originals be deleted
	Marker                   // transaction markers in ordinary topics, and small hidden marks of delayed messages
	Internal                 // internal topics, such as __consumer_offsets
	Metadata                 // the metadata log, without which no topic can be deleted
)

// UsesReserve reports whether an allocation of this priority may release and use the reserve.
func (p Priority) UsesReserve() bool { return p >= Marker }

// mustLeave is how many bytes of the released reserve each priority leaves for higher ones and for checkpoints.
var mustLeave = [...]int64{Marker: reserveBytes / 2, Internal: reserveBytes / 4, Metadata: 0}

// Manager owns the reserves of one log dir, and decides by Priority which of its allocations get disk space.
//
// Its predicates answer different questions. Only the first two never block:
//
//	Released  Is the disk full, except for the space of a released reserve?
//	Full      Is Released true, or has anything failed for lack of space since ClearFull?
//	Low       Is this log dir's reserve released, or is less space free than a reserve takes?
//	HasRoom   Would a large allocation leave the headroom free?
//	CanSpare  May an optional file be written?
//	Ample     Is there room for new logs?
type Manager struct {
	fs     vfs.FS
	dir    string
	log    *slog.Logger
	shared *FileSystem // the state of all log dirs on the same file system

	released     atomic.Bool   // this log dir's reserve does not exist; written by setReleased
	releasedAt   time.Time     // when Release last removed the reserve; guarded by shared.mu
	seesRoom     atomic.Bool   // the last Restore found ample space, although another log dir's reserve was released
	seenFailures atomic.Uint64 // shared.noSpaceFailures at the last ClearFull
	paused       atomic.Bool   // see Pause

	headroom headroom

	// The emergency reserve; see emergency.go.
	emergencyScale        int64 // the full size of the emergency reserve, in multiples of the reserve
	emergencyMu           sync.Mutex
	emergencyBytes        int64        // its present size; guarded by emergencyMu
	emergencyMissingBytes atomic.Int64 // what it lacks of its full size; written under emergencyMu
}

// NewManager returns the Manager of the log dir at path dir. It does not touch the disk.
func NewManager(fs vfs.FS, dir string, shared *FileSystem, log *slog.Logger) *Manager {
	return &Manager{fs: fs, dir: dir, shared: shared, log: log, emergencyScale: 1}
}

// setReleased records whether the reserve is released, and keeps the file system's count of released reserves in step.
func (m *Manager) setReleased(released bool) {
	if was := m.released.Swap(released); was == released {
		return
	}
	if released {
		m.shared.releasedReserves.Add(1)
	} else {
		m.shared.releasedReserves.Add(-1)
	}
}

// CreateReserve creates the reserve at startup, unless it exists. On a full disk the reserve counts as released.
func (m *Manager) CreateReserve() {
	if err := m.createReserveFile(); err != nil {
		m.log.Warn("failed to create the disk space reserve", "dir", m.dir, "err", err)
		m.setReleased(vfs.IsNoSpace(err))
	}
}

// createReserveFile allocates the reserve file, unless it exists with its full size.
func (m *Manager) createReserveFile() error {
	path := filepath.Join(m.dir, ReserveFile)
	if fi, err := os.Stat(path); err == nil && fi.Size() >= reserveBytes {
		return nil
	}
	fd, err := m.fs.Open(path, unix.O_RDWR|unix.O_CREAT)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := m.fs.Fallocate(fd, 0, reserveBytes); err != nil {
		_ = m.fs.Remove(path)
		return err
	}
	return nil
}

// Release removes the reserve. It reports whether a failed allocation is worth retrying: either this call has freed
// space, or another call has done so a moment ago.
func (m *Manager) Release() bool {
	m.shared.mu.Lock()
	defer m.shared.mu.Unlock()
	if m.fs.Remove(filepath.Join(m.dir, ReserveFile)) != nil {
		// Usually the file is gone already. Another goroutine may have met the full disk at the same time and removed
		// it.
		return time.Since(m.releasedAt) < time.Second
	}
	m.releasedAt = time.Now()
	m.setReleased(true)
	m.log.Warn("disk is full; released the space reserve for metadata and offsets, other logs cannot grow", "dir", m.dir)
	return true
}

// Restore recreates a released reserve if there is room for it. Allocations of priority Data then resume. Restore is
// called periodically, and also refills the emergency reserve and updates the results of Released and HeadroomInUse.
func (m *Manager) Restore() {
	defer m.refill() // refills the emergency reserve; runs last, because it does so only while the reserve exists
	defer m.checkHeadroom()
	// The method Released must not block, so measure the free space for it here.
	anyReleased := m.shared.releasedReserves.Load() > 0
	m.seesRoom.Store(anyReleased && !m.onlyReserveIsFree())
	if !m.released.Load() {
		// There is nothing to restore. Avoid taking shared.mu: allocations hold it for reading, so waiting for it would
		// block all new allocations until the slowest one in flight has finished.
		return
	}
	m.shared.mu.Lock()
	defer m.shared.mu.Unlock()
	if !m.released.Load() { // check again under the lock
		return
	}
	// One log dir must not restore its reserve from the space that another one has released.
	others := m.shared.releasedReserves.Load() - 1 // the number of other log dirs whose reserve is released
	leavesOthersTheirSpace := others == 0 || m.wouldLeaveFree(others*reserveBytes, reserveBytes)
	if !leavesOthersTheirSpace {
		return // the next call tries again
	}
	if err := m.createReserveFile(); err != nil {
		return // likewise
	}
	m.setReleased(false)
	m.log.Info("restored the disk space reserve; all logs can grow again", "dir", m.dir)
}

// onlyReserveIsFree reports whether the disk is full except for the space of a released reserve. That is so in two cases:
//
//   - This log dir has released its reserve.
//   - Other log dirs have released theirs, and this log dir measures less free space than those reserves plus one more.
//
// The second case needs the measurement because another log dir may have failed, or may have a quota of its own.
func (m *Manager) onlyReserveIsFree() bool {
	releasedReserves := m.shared.releasedReserves.Load()
	if m.released.Load() {
		return true
	}
	return releasedReserves > 0 && !m.wouldLeaveFree(releasedReserves*reserveBytes, reserveBytes)
}

// Released reports whether the disk is full except for the space of a released reserve, so that priority Data gets none.
// Unlike onlyReserveIsFree it does not block, because it relies on the free space that Restore has last seen.
func (m *Manager) Released() bool {
	if m.released.Load() {
		return true
	}
	anotherDirReleased := m.shared.releasedReserves.Load() > 0
	return anotherDirReleased && !m.seesRoom.Load()
}

// Pause sets whether Allocate refuses all priorities below Metadata, as if the disk were full.
func (m *Manager) Pause(paused bool) { m.paused.Store(paused) }

// NoteFull records that something failed for lack of space. Full then reports true for all log dirs on the file system,
// because any of them may have files to delete.
func (m *Manager) NoteFull() { m.shared.noSpaceFailures.Add(1) }

// Full reports whether a reserve is released, or something failed for lack of space since the last ClearFull.
func (m *Manager) Full() bool {
	return m.shared.noSpaceFailures.Load() != m.seenFailures.Load() || m.Released()
}

// ClearFull returns what Full would return, and makes this Manager forget the failures so far.
func (m *Manager) ClearFull() bool {
	failures := m.shared.noSpaceFailures.Load()
	return m.seenFailures.Swap(failures) != failures || m.Released()
}

// HasRoom reports whether allocating n more bytes would leave the headroom free, plus the size of the reserve. It
// assumes so if the free space is unknown. Ask before a large allocation: a file system that refuses the allocation may
// leave all of its remaining space attached to the file.
func (m *Manager) HasRoom(n int64) bool {
	free, size, ok := m.measureSpace()
	return !ok || free >= n+reserveBytes+m.headroomToLeave(Data, size)
}

// CanSpare reports whether n bytes may be used for a file that the broker can do without, such as a rebuilt index.
// On a full disk, such files may take only the first optionalBytes of the released reserve.
func (m *Manager) CanSpare(n int64) bool {
	return !m.Released() || m.wouldLeaveFree(reserveBytes-optionalBytes, n)
}

// Low reports whether the reserve is released, or the file system has little or an unknown amount of free space.
func (m *Manager) Low() bool {
	free, _, ok := m.measureSpace()
	return m.released.Load() || !ok || free < reserveBytes
}

// Ample reports whether there is room for new logs. That requires that Low is false, that the headroom and the size of
// the reserve are free, that allocations are not paused, and that there are free inodes.
func (m *Manager) Ample() bool {
	var st unix.Statfs_t
	if m.Low() || !m.HasRoom(0) || m.paused.Load() || m.fs.Statfs(m.dir, &st) != nil {
		return false
	}
	return st.Files == 0 || st.Ffree >= ampleInodes // Files is 0 if the file system has no limit on inodes
}

// wouldLeaveFree reports whether at least keepFree bytes would stay free after allocating n bytes. It assumes so if the
// free space is unknown.
func (m *Manager) wouldLeaveFree(keepFree, n int64) bool {
	free, _, ok := m.measureSpace()
	return !ok || free >= n+keepFree
}

// measureSpace returns how many bytes of the file system this process may still use, and the size of the file system.
func (m *Manager) measureSpace() (free, size int64, ok bool) {
	var st unix.Statfs_t
	if m.fs.Statfs(m.dir, &st) != nil {
		return 0, 0, false
	}
	blocks := st.Bavail
	if os.Geteuid() == 0 {
		blocks = st.Bfree // includes the blocks that are set aside for root
	}
	return int64(blocks) * st.Bsize, int64(st.Blocks) * st.Bsize, true
}

// Allocate preallocates bytes [from, to) of a file, and returns the end of the allocated range. minTo is the end that
// the caller needs at least: if space is short, or comes from the reserve, Allocate allocates only [from, minTo). It
// returns ENOSPC if priority p gets no space now.
func (m *Manager) Allocate(fd int, from, to, minTo int64, p Priority) (end int64, err error) {
	defer func() {
		if p == Broker && vfs.IsNoSpace(err) {
			m.headroom.brokerRefusedAt.Mark() // priority Data now gets no space for a while, so that the retry gets what is freed
		}
	}()
	if p < Metadata && m.paused.Load() {
		return 0, unix.ENOSPC
	}

	// Apply the rules of the reserve.
	if !p.UsesReserve() {
		// The lock keeps any reserve from being released until this allocation has finished.
		m.shared.mu.RLock()
		defer m.shared.mu.RUnlock()
		if m.onlyReserveIsFree() {
			m.NoteFull()
			return 0, unix.ENOSPC
		}
	} else if m.onlyReserveIsFree() {
		to = minTo
		if !m.claimReserveShare(p, to-from) {
			m.NoteFull()
			return 0, unix.ENOSPC
		}
	}

	// Apply the rules of the headroom. beginAllocation refuses a range that takes more of the headroom than p may use,
	// and otherwise counts the bytes as in use until endAllocation.
	if to > minTo && !m.HasRoom(to-from) {
		to = minTo
	}
	granted := to - from // saved, because to may shrink again below
	if !m.beginAllocation(p, granted) {
		m.NoteFull()
		return 0, unix.ENOSPC
	}
	defer m.endAllocation(granted)

	// Allocate. If the disk is full, try the smaller range, and then the reserves that p may use.
	err = m.fs.Fallocate(fd, from, to-from)
	if vfs.IsNoSpace(err) && to > minTo {
		to = minTo
		err = m.fs.Fallocate(fd, from, to-from)
	}
	if vfs.IsNoSpace(err) {
		err = m.Retry(p, err, func() error { return m.fs.Fallocate(fd, from, to-from) })
	}
	return to, err
}

// claimReserveShare reports whether priority p may allocate n bytes while only released reserves are free. To make room,
// it may release this log dir's reserve and shorten the emergency reserve.
func (m *Manager) claimReserveShare(p Priority, n int64) bool {
	if !m.released.Load() && !m.wouldLeaveFree(mustLeave[p], n) {
		// Only other log dirs have released their reserves, and p's share of that space is too small.
		m.Release()
	}
	if mustLeave[p] == 0 { // priority Metadata may always try
		return true
	}
	if m.wouldLeaveFree(mustLeave[p], n) {
		return true
	}
	return m.drawAll(p, n) // p has used up its share of the reserve, so take the bytes from the emergency reserve
}

// Admit calls f, which uses a little space for a log. While the reserve is released, a priority that may not use the
// reserve gets ENOSPC instead, because thousands of logs that take a few KiB each would use up the released space. f
// must not call m, because Admit may hold the file system's lock.
func (m *Manager) Admit(p Priority, f func() error) error {
	if !p.UsesReserve() {
		m.shared.mu.RLock()
		defer m.shared.mu.RUnlock()
		if m.onlyReserveIsFree() {
			m.NoteFull()
			return unix.ENOSPC
		}
	}
	return f()
}

// RetryWithReserve calls f, which writes something small other than records, and passes its result to Retry. Thousands
// of logs may make such writes, so they get Marker, the lowest priority that may use the reserves.
func (m *Manager) RetryWithReserve(f func() error) error { return m.Retry(Marker, f(), f) }

// Retry repeats an operation that has failed on a full disk. err is the result of the caller's own call of f, and is
// returned as it is unless it means that the disk is full. In that case Retry frees the space that priority p may use,
// first the reserve and then the emergency reserve in growing steps, and calls f after each step. It returns the last
// result of f.
func (m *Manager) Retry(p Priority, err error, f func() error) error {
	if !vfs.IsNoSpace(err) {
		return err
	}
	m.NoteFull()
	if p.UsesReserve() {
		if worthRetrying := m.Release(); worthRetrying {
			err = f()
		}
	}
	for n := int64(firstDrawBytes); vfs.IsNoSpace(err); n *= 2 {
		if freed := m.draw(p, n); !freed { // draw frees up to n bytes of the emergency reserve
			break
		}
		err = f()
	}
	return err
}
