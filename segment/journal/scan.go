package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/bits"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

var errEntry = errors.New("invalid journal entry")

// Scanned is the content of a journal.
type Scanned struct {
	// Entries are in the order they were written.
	Entries []Entry
	Groups  int
	Bytes   int64 // of entry data
	// Missing counts groups that were written and are corrupt or absent. The last group, and one that was in flight together
	// with it, count only if an incomplete write cannot explain their state.
	Missing uint64
	// Unattributed is set if some entries of the missing groups are not among the Suspect ones. They may be of any log.
	Unattributed bool
	// Repaired counts groups in which one wrong byte was corrected. Their entries are intact.
	Repaired int

	files [][]byte // mapped files, which hold the entries' data
}

// Close unmaps the files. The entries' data is invalid afterwards.
func (s *Scanned) Close() {
	for _, b := range s.files {
		_ = unix.Munmap(b)
	}
	s.files, s.Entries = nil, nil
}

var errVersion = errors.New("the journal file was written by another version of Millrace; start that version and " +
	"stop it cleanly first. If no other version has used this log dir, the file's header is corrupt: " +
	"move the file away, which loses the records that are only in this file")

// Scan reads all journal files in dir. A missing or empty dir is an empty journal. On success the caller must call
// Close.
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

// Read reads the given journal files. They are mapped rather than copied, so a large journal needs only page cache. On
// success the caller must call Close.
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
	var files []scannedFile        // those with a valid group
	var corruptFiles []scannedFile // those whose only group is corrupt
	for _, f := range read {
		if f.content != nil {
			s.files = append(s.files, f.content)
		}
		if len(f.groups) > 0 {
			files = append(files, f)
		} else if f.content != nil && !validHeader(f.content) {
			s.Missing++ // at least one; the file's latest incarnation is unknown
			s.Unattributed = true
		} else if u, _ := incarnationOf(f.content); cannotBeTorn(f.content, u) {
			corruptFiles = append(corruptFiles, f)
		}
		if f.truncated {
			s.Missing++ // at least
			s.Unattributed = true
		}
	}
	if err := errors.Join(errs...); err != nil {
		return s, err
	}
	slices.SortFunc(files, func(a, b scannedFile) int { return cmp.Compare(a.groups[0].generation, b.groups[0].generation) })
	if err = s.join(files); err != nil {
		return s, err
	}
	for _, f := range corruptFiles {
		u, _ := incarnationOf(f.content)
		if n := len(files); n == 0 || u.generation > files[n-1].groups[0].generation {
			s.salvageLast(f.content, u)
		}
	}
	for i := range s.Entries {
		s.Bytes += int64(len(s.Entries[i].Data))
	}
	return s, nil
}

// join collects the entries of files, which are sorted by generation, and counts the missing groups.
func (s *Scanned) join(files []scannedFile) (err error) {
	last := uint64(0)
	var afterGap *parsedGroup // a group whose predecessor is absent, and may never have been written
	for i := range files {
		for k := range files[i].groups {
			t := &files[i].groups[k]
			if afterGap != nil { // a later group was placed, so the predecessor was written
				s.Missing++
				salvaged, _ := s.salvage(afterGap.before, afterGap.incarnation, 0)
				s.Unattributed = s.Unattributed || salvaged == 0
				afterGap = nil
			}
			missing := uint64(0)
			switch {
			case last != 0 && t.sequence == last+2 && t.concurrent:
				afterGap = t
			case last != 0:
				missing = max(t.sequence, last+1) - last - 1
			case len(t.before) > 0:
				missing = 1 // at least
			}
			if missing > 0 {
				s.Missing += missing
				salvaged := uint64(0)
				if k == 0 && i > 0 {
					salvaged, _ = s.salvage(files[i-1].rest, files[i-1].groups[0].incarnation, 0)
				}
				torn := uint64(0)
				if t.concurrent {
					torn = t.sequence - 1
				}
				more, rest := s.salvage(t.before, t.incarnation, torn)
				// Before the first valid group, the number of missing groups is unknown, so any bytes left may be one.
				mayMissMore := last == 0 && len(rest) > 0
				s.Unattributed = s.Unattributed || salvaged+more < missing || mayMissMore
			}
			if t.repaired {
				s.Repaired++
			}
			last = t.sequence
			s.Groups++
			if s.Entries, err = t.appendTo(s.Entries); err != nil {
				return fmt.Errorf("journal group %d: %w", t.sequence, err)
			}
		}
	}
	if afterGap != nil {
		s.salvageLast(afterGap.before, afterGap.incarnation)
	}
	if n := len(files); n > 0 {
		s.salvageLast(files[n-1].rest, files[n-1].groups[0].incarnation)
	}
	return nil
}

// recoverFault turns a fault on a mapped file into an error. Defer it with the result of debug.SetPanicOnFault(true).
// An unreadable file is never skipped, because it may hold the only copy of records.
func recoverFault(path string, old bool, err *error) {
	debug.SetPanicOnFault(old)
	if p := recover(); p != nil {
		if _, fault := p.(interface{ Addr() uintptr }); !fault {
			panic(p)
		}
		*err = fmt.Errorf("read journal %s: %w: %v", path, unix.EIO, p)
	}
}

// scannedFile is a parsed journal file. It is the zero value for an unused file.
type scannedFile struct {
	content   []byte        // mapped; set even after an error
	groups    []parsedGroup // their bodies point into content
	rest      []byte        // the bytes after the last group
	truncated bool          // the file ends within a group or a block
}

func readGroups(path string) (f scannedFile, err error) {
	defer recoverFault(path, debug.SetPanicOnFault(true), &err)
	f.content, err = readUsed(path)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return scannedFile{truncated: true}, nil
	}
	if err == nil {
		f.parse()
	}
	return f, err
}

// readUsed maps a file. It returns nil if the file is unused, which means that it begins with zeros. One wrong byte
// among those does not count.
func readUsed(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var head [groupHeader]byte
	if n, err := f.ReadAt(head[:], 0); n < len(head) {
		if errors.Is(err, io.EOF) && differentBytes(head[:], make([]byte, groupHeader)) > 0 {
			err = io.ErrUnexpectedEOF
		} else if errors.Is(err, io.EOF) {
			err = nil
		}
		return nil, err
	}
	if differentBytes(head[:], make([]byte, groupHeader)) <= 1 {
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

// isOfAnotherVersion reports whether a file begins with a group of an unknown format version. The version counts as merely
// corrupt if a valid header of our version follows, or if the group is otherwise valid and its version differs from ours in
// one bit. A later format must therefore choose a version that differs in more bits.
func isOfAnotherVersion(b []byte) bool {
	if _, ok := incarnationOf(b); ok || !strings.HasPrefix(string(b[:groupHeader]), magicFamily) {
		return false
	}
	if _, ok := repairGroup(b); ok && bits.OnesCount8(b[len(magicFamily)]^magic[len(magicFamily)]) == 1 {
		return false
	}
	for ; len(b) >= groupHeader; b = b[min(Block, len(b)):] {
		if validHeader(b) {
			return false
		}
	}
	return true
}

// parse finds the valid groups of the incarnation that the first header names, in sequence order. It skips invalid
// blocks, so groups that follow a corrupt one are found. The first header may be corrupt too: the salt of another
// incarnation differs in many more bits than corruption is likely to flip.
func (f *scannedFile) parse() {
	b := f.content
	u, _ := incarnationOf(b)
	confirmed := validHeader(b) // u comes from a valid header
	f.rest = b
	for last := uint64(0); len(b) > 0; {
		t, ok := parseGroup(b)
		found, _ := incarnationOf(b)
		mayBeOfIncarnation := found.salt == u.salt || found.generation == u.generation
		if !ok && mayBeOfIncarnation {
			if repaired, valid := repairGroup(b); valid {
				t, ok = repaired, true
				t.repaired = true
			}
		}
		if ok && !confirmed && u.resembles(t.incarnation) {
			u, confirmed = t.incarnation, true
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
	if len(f.rest) < groupHeader && len(f.content)%Block != 0 {
		f.truncated = true
	}
}

// Discard durably removes all journal files in dir. It goes from the oldest to the newest, because after a crash Scan
// would take a gap between the remaining files for corruption.
func Discard(disk vfs.FS, dir string) error {
	entries, err := os.ReadDir(dir)
	isEmpty := err == nil && len(entries) == 0
	if isEmpty || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	byGeneration := map[uint64][]string{}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		generation := generationOf(path)
		byGeneration[generation] = append(byGeneration[generation], path)
	}
	for _, generation := range slices.Sorted(maps.Keys(byGeneration)) {
		for _, path := range byGeneration[generation] {
			if err := disk.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		if err := vfs.SyncDir(disk, dir); err != nil {
			return err
		}
	}
	return nil
}

// generationOf returns the generation in a file's first header, or 0 if the file is unused or unreadable. An unused file
// counts as the oldest: if the flush failed when it was recycled, the disk still has its groups.
func generationOf(path string) uint64 {
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	var head [groupHeader]byte
	n, _ := f.ReadAt(head[:], 0)
	u, _ := incarnationOf(head[:n])
	return u.generation
}
