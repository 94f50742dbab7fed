package scan

import (
	"bytes"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

const (
	// WindowBytes is the size of a scanner's window, unless a larger batch makes it grow.
	WindowBytes = 1 << 20

	blockSize      = 4096     // the alignment of direct I/O
	firstReadBytes = 32 << 10 // how much a Scanner's first read fetches at least
)

// Scanner reads one file through a buffer, the window. Slices that it returns point into the window, and are valid until
// its next call.
type Scanner struct {
	// Pread reads the file. The default is unix.Pread.
	Pread func(fd int, b []byte, off int64) (int, error)
	// SkipUnreadable is called for each block that the disk cannot read (EIO). If it returns true the scan goes on, and
	// the block reads as garbage. If it is nil or returns false the read fails.
	SkipUnreadable func() bool
	// OnClose, if set, is called by Close. The creator of the Scanner can use it to close the file.
	OnClose func()

	fd         int
	fileSize   int64
	window     []byte // anonymous mapped memory
	windowPos  int64  // file position of window[0]
	validBytes int    // how much of window holds data of the file
	// readAheadBytes is how much the next read fetches, even if less is needed. It starts small, because most recovered
	// logs have little to read, and grows with each read up to WindowBytes.
	readAheadBytes int
}

// spareWindows holds windows for reuse, because a new one costs a page fault for every 4 KiB. It has room for as many
// as there are logs being opened at once.
var spareWindows = make(chan []byte, 16)

// New returns a scanner over the first size bytes of the file. The caller must Close it.
func New(fd int, size int64) (*Scanner, error) {
	s := &Scanner{fd: fd, fileSize: size, readAheadBytes: firstReadBytes, Pread: unix.Pread}
	select {
	case s.window = <-spareWindows:
		return s, nil
	default:
		return s, s.grow(WindowBytes)
	}
}

// grow replaces the window with an empty window of n bytes.
func (s *Scanner) grow(n int) error {
	mem, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return fmt.Errorf("mmap %d bytes: %w", n, err)
	}
	s.releaseWindow()
	s.window, s.validBytes = mem, 0
	return nil
}

// Fd returns the descriptor of the file.
func (s *Scanner) Fd() int { return s.fd }

// Close releases the window and calls OnClose. It does not close the descriptor.
func (s *Scanner) Close() {
	s.releaseWindow()
	if s.OnClose != nil {
		s.OnClose()
	}
}

// releaseWindow keeps the window for another Scanner if it has the usual size and spareWindows has room, and otherwise
// unmaps it.
func (s *Scanner) releaseWindow() {
	buf := s.window
	s.window = nil
	if len(buf) == WindowBytes {
		select {
		case spareWindows <- buf:
			return
		default:
		}
	}
	if buf != nil {
		_ = unix.Munmap(buf)
	}
}

// Invalidate empties the window, so that the next call reads the file again.
func (s *Scanner) Invalidate() { s.validBytes = 0 }

// Bytes returns n bytes at pos, or fewer if the file ends.
func (s *Scanner) Bytes(pos int64, n int) ([]byte, error) {
	if pos >= s.windowPos && pos+int64(n) <= s.windowPos+int64(s.validBytes) {
		return s.window[pos-s.windowPos:][:n], nil // already in the window
	}
	n = int(max(min(int64(n), s.fileSize-pos), 0))
	if n == 0 {
		return nil, nil
	}

	// Move the window to the block that contains pos. Direct I/O reads only whole blocks.
	start := pos - pos%blockSize
	need := alignUp(int(pos-start)+n, blockSize)
	if need > len(s.window) {
		if err := s.grow(alignUp(need, WindowBytes)); err != nil {
			return nil, err
		}
	}
	// Read ahead of what is needed, and further next time.
	readBytes := min(max(need, s.readAheadBytes), len(s.window))
	s.readAheadBytes = min(s.readAheadBytes*4, WindowBytes)
	s.windowPos, s.validBytes = start, 0
	if err := s.fillWindow(readBytes); err != nil {
		return nil, err
	}
	// The reads may have ended before pos+n, or even before pos.
	available := max(s.validBytes-int(pos-start), 0)
	return s.window[pos-start:][:min(n, available)], nil
}

// fillWindow reads the file from s.windowPos into s.window[:n], or as much of it as the file has, and advances s.validBytes.
func (s *Scanner) fillWindow(n int) error {
	for s.validBytes < n && s.windowPos+int64(s.validBytes) < s.fileSize {
		dst, pos := s.window[s.validBytes:n], s.windowPos+int64(s.validBytes)
		read, err := s.Pread(s.fd, dst, pos)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if errors.Is(err, unix.EIO) && s.SkipUnreadable != nil {
			read, err = s.salvage(dst, pos)
		}
		if err != nil {
			return fmt.Errorf("read at %d: %w", pos, err)
		}
		if read == 0 {
			break
		}
		s.validBytes += read
		if s.validBytes%blockSize != 0 {
			break // the end of the file
		}
	}
	return nil
}

func alignUp(n, to int) int { return (n + to - 1) / to * to }

// lostBlock replaces a block that cannot be read, and must make the CRC of its batch fail. Zeros would not do: if the
// record really holds zeros there, the CRC would match and the unreadable block would go unnoticed.
var lostBlock = bytes.Repeat([]byte("unreadable block"), blockSize/len("unreadable block"))

// salvage is called when a read of b at position off has failed with EIO. It reads b again block by block, and substitutes
// lostBlock for the blocks that cannot be read.
func (s *Scanner) salvage(b []byte, off int64) (n int, err error) {
	for n < len(b) {
		block := b[n : n+blockSize]
		read, err := s.Pread(s.fd, block, off+int64(n))
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if errors.Is(err, unix.EIO) && s.SkipUnreadable() {
			read, err = copy(block, lostBlock), nil
		}
		if err != nil {
			return n, err
		}
		n += read
		if read < blockSize {
			break // the end of the file
		}
	}
	return n, nil
}

// skipHole returns the first position at or after pos that was ever written, or the size of the file. Most of an active
// segment is only preallocated, and reading those zeros would take as long as reading data.
func (s *Scanner) skipHole(pos int64) int64 {
	at, err := unix.Seek(s.fd, pos, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return s.fileSize // no data follows pos
	}
	if err != nil {
		return pos // the file system cannot tell
	}
	return at
}

var zeroBlock [blockSize]byte

// AllZero reports whether b holds only zeros.
func AllZero(b []byte) bool {
	for ; len(b) > blockSize; b = b[blockSize:] {
		if !bytes.Equal(b[:blockSize], zeroBlock[:]) {
			return false
		}
	}
	return bytes.Equal(b, zeroBlock[:len(b)])
}
