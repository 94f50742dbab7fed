package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

var errEntry = errors.New("journal entry with impossible sizes")

// Scanned is what Scan found.
type Scanned struct {
	// Entries are in the order they were written.
	Entries []Entry
	Groups  int
	Bytes   int64 // in entries
	// Missing is how many turns between others are not there: damage. One that was under way beside the last is not counted, since it may
	// never have been written. That it was, and is damaged, cannot be told, and no more of the last turn itself.
	Missing uint64

	files [][]byte // mapped; the entries' data is in them
}

// Close ends the use of the entries' data.
func (s *Scanned) Close() {
	for _, b := range s.files {
		_ = unix.Munmap(b)
	}
	s.files, s.Entries = nil, nil
}

var errVersion = errors.New("journal file of another version of Millrace; start that one, and stop it, first. " +
	"If there never was another the first bytes are damaged: move the file away, and with it the records that only it has")

// Scan reads all journal files in dir. No files, or no dir, is an empty journal. Close has to be called, unless there is an error.
func Scan(dir string) (Scanned, error) {
	names, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return Scanned{}, nil
	}
	if err != nil {
		return Scanned{}, err
	}
	paths := make([]string, len(names))
	for i, e := range names {
		paths[i] = filepath.Join(dir, e.Name())
	}
	return Read(paths...)
}

// Read reads journal files. They are mapped, so that a large journal is no more than page cache to a node with little memory. Close has to
// be called, unless there is an error.
func Read(paths ...string) (s Scanned, err error) {
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	defer recoverFault("files", debug.SetPanicOnFault(true), &err)
	read, errs := make([]scannedFile, len(paths)), make([]error, len(paths))
	var wg sync.WaitGroup
	for i, path := range paths {
		wg.Go(func() { read[i], errs[i] = readGroups(path) })
	}
	wg.Wait()
	var files []scannedFile
	for _, f := range read {
		if f.content != nil {
			s.files = append(s.files, f.content)
		}
		if len(f.groups) > 0 {
			files = append(files, f)
		} else if f.content != nil && !validHeader(f.content) {
			s.Missing++ // at least: which turns are of its last use is not known any more
		}
		if f.truncated {
			s.Missing++ // at least
		}
	}
	if err := errors.Join(errs...); err != nil {
		return s, err
	}
	slices.SortFunc(files, func(a, b scannedFile) int { return cmp.Compare(a.groups[0].generation, b.groups[0].generation) })
	err = s.join(files)
	return s, err
}

// join puts the turns of files in the order they were written together.
func (s *Scanned) join(files []scannedFile) (err error) {
	last := uint64(0)
	var unwritten *parsedGroup // maybe the one before this never was
	for i := range files {
		for k := range files[i].groups {
			t := &files[i].groups[k]
			if unwritten != nil { // it was: another turn was placed after it
				s.Missing++
				s.salvage(unwritten.before, t.incarnation, 0)
				unwritten = nil
			}
			missing := uint64(0)
			switch {
			case last != 0 && t.sequence == last+2 && t.concurrent:
				unwritten = t
			case last != 0:
				missing = max(t.sequence, last+1) - last - 1
			case len(t.before) > 0:
				missing = 1 // at least
			}
			if missing > 0 {
				s.Missing += missing
				if k == 0 && i > 0 {
					s.salvage(files[i-1].rest, files[i-1].groups[0].incarnation, 0)
				}
				torn := uint64(0)
				if t.concurrent {
					torn = t.sequence - 1
				}
				s.salvage(t.before, t.incarnation, torn)
			}
			last = t.sequence
			s.Groups++
			if s.Entries, err = t.appendTo(s.Entries); err != nil {
				return fmt.Errorf("journal turn %d: %w", t.sequence, err)
			}
		}
	}
	for i := range s.Entries {
		s.Bytes += int64(len(s.Entries[i].Data))
	}
	return nil
}

// recoverFault is deferred, with what debug.SetPanicOnFault(true) has returned: what cannot be read is an error, and not the end of the
// process. It may be the only copy of records, so it is not passed over either.
func recoverFault(path string, old bool, err *error) {
	debug.SetPanicOnFault(old)
	if p := recover(); p != nil {
		if _, fault := p.(interface{ Addr() uintptr }); !fault {
			panic(p)
		}
		*err = fmt.Errorf("read journal %s: %w: %v", path, unix.EIO, p)
	}
}

// scannedFile is a file that has turns, or nothing.
type scannedFile struct {
	content   []byte        // mapped, also after an error
	groups    []parsedGroup // whose bodies are in it
	rest      []byte        // the last one
	truncated bool          // it was longer
}

func readGroups(path string) (f scannedFile, err error) {
	defer recoverFault(path, debug.SetPanicOnFault(true), &err)
	if f.content, err = readUsed(path); err == nil {
		f.parse()
	}
	return f, err
}

// readUsed maps a file, or returns nil if it has no turns: it begins with zeros then, and with a turn, whole or damaged, if it
// has.
func readUsed(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var head [groupHeader]byte
	if n, err := f.ReadAt(head[:], 0); n < len(head) {
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return nil, err
	}
	if head == [groupHeader]byte{} {
		return nil, nil
	}
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	content, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_PRIVATE)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", path, err)
	}
	_ = unix.Madvise(content, unix.MADV_SEQUENTIAL)
	if isOfAnotherVersion(content) {
		_ = unix.Munmap(content)
		return nil, fmt.Errorf("%s: %w", path, errVersion)
	}
	return content, nil
}

// isOfAnotherVersion says that a file begins with a turn of a version that we do not know. If one of ours follows that is damage.
func isOfAnotherVersion(b []byte) bool {
	if _, ok := incarnationOf(b); ok || !strings.HasPrefix(string(b[:groupHeader]), magicFamily) {
		return false
	}
	for ; len(b) >= groupHeader; b = b[min(Block, len(b)):] {
		if validHeader(b) {
			return false
		}
	}
	return true
}

// parse reads the turns of a file: those of the use that the first header speaks of, in the order of their sequences.
// A turn that is not whole ends them, unless another follows: then it is damage, and what follows counts. The first header
// need not be whole: turns that it does not speak of have another salt, and not by a few bits. It is cut if a turn is longer than the
// rest of it.
func (f *scannedFile) parse() {
	b := f.content
	u, _ := incarnationOf(b)
	sure := validHeader(b)
	f.rest = b
	for last := uint64(0); len(b) > 0; {
		t, ok := parseGroup(b)
		if ok && !sure && u.resembles(t.incarnation) {
			u, sure = t.incarnation, true
		}
		if !ok && validHeader(b) && t.incarnation == u && sizeIn(b) > int64(len(b)) {
			f.truncated = true
		}
		if ok && t.incarnation == u && t.sequence > last {
			t.before = f.rest[:len(f.rest)-len(b)]
			f.groups = append(f.groups, t)
			last = t.sequence
			f.rest = b[min(t.size, int64(len(b))):]
		} else {
			t.size = Block
		}
		b = b[min(t.size, int64(len(b))):]
	}
}

// Discard removes all journal files in dir, on the disk. What they hold is no longer needed.
func Discard(disk Files, dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := disk.Remove(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return syncDir(disk, dir)
}
