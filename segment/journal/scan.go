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

// This file reads the journal after a crash. A journal file is a sequence of commit groups. Each group is one write, and has
// entries for several logs and a sequence number that rises by one from group to group, across files.
//
// Journal files are reused. An incarnation is one use of a file. It is identified by a generation, which rises with each file
// that is put into use, and by a random salt. A file may still hold stale groups of earlier incarnations.
//
// Read maps each file and finds its valid groups (parse). It then goes through the files in the order of their generations
// (collectEntries). A gap in the sequence numbers shows that groups are missing.
//
// The main question is whether an invalid group was torn by the crash or became corrupt later:
//
//   - A torn group was never acknowledged, and is ignored.
//   - A corrupt group counts as missing, and is salvaged: its entries with valid headers are returned as Suspect (salvage.go).
//
// Only a group that was in flight at the crash can be torn, and the writer's rules limit which groups those are. At most two
// groups are in flight, and the second is marked as concurrent. A new file is begun only when no group is in flight.
// For example, if groups 7 and 9 are valid and group 8 is not:
//
//	9 is not concurrent           8 is corrupt: it was on disk before the write of 9 began
//	another valid group follows   8 is corrupt: it was on disk before the write of 10 began
//	a newer file was begun        8 is corrupt: it was on disk before that file was begun
//	otherwise                     8 may be torn
//
// The group after the last valid one may be torn too. A group that may be torn goes to salvageLast, which ignores it unless
// its bytes rule out a torn write. A group that is known to be corrupt goes to salvage.

var errEntry = errors.New("invalid journal entry")

// Scanned is the content of a journal.
type Scanned struct {
	// Entries are in the order they were written.
	Entries []Entry
	Groups  int   // the number of valid groups
	Bytes   int64 // the total size of the entries' data
	// Missing counts the groups that were written and are now corrupt or absent. The last one or two groups may have been in
	// flight at the crash. They count only if an incomplete write cannot explain their state.
	Missing uint64
	// Unattributed is set if some entries of the missing groups could not be salvaged. It is then unknown which logs have
	// lost data.
	Unattributed bool
	// Repaired counts groups in which one wrong byte was corrected. Their entries are intact.
	Repaired int

	mappings [][]byte // the memory mappings of the files, which hold the entries' data
}

// Close unmaps the files. The entries' data is invalid afterwards.
func (s *Scanned) Close() {
	for _, b := range s.mappings {
		_ = unix.Munmap(b)
	}
	s.mappings, s.Entries = nil, nil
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

	// Parse the files in parallel.
	read, errs := make([]scannedFile, len(paths)), make([]error, len(paths))
	var wg sync.WaitGroup
	for i, path := range paths {
		wg.Go(func() { read[i], errs[i] = readGroups(path) })
	}
	wg.Wait()

	// Classify them. An unused file has no content, and goes into neither list.
	var files []scannedFile        // those with a valid group
	var invalidFiles []scannedFile // those whose only group has a valid header and an invalid body
	for _, f := range read {
		if f.content != nil {
			s.mappings = append(s.mappings, f.content)
			switch {
			case len(f.groups) > 0:
				files = append(files, f)
			case validHeader(f.content):
				invalidFiles = append(invalidFiles, f)
			default:
				// The file was in use, but even its first header is corrupt. Its groups cannot be told from stale ones.
				s.Missing++ // the real number may be higher
				s.Unattributed = true
			}
		}
		// A truncated file has lost an unknown number of groups, which count as one.
		if f.truncated {
			s.Missing++ // at least
			s.Unattributed = true
		}
	}
	if err := errors.Join(errs...); err != nil {
		return s, err
	}

	// Collect the entries in the order in which they were written.
	slices.SortFunc(files, func(a, b scannedFile) int { return cmp.Compare(a.groups[0].generation, b.groups[0].generation) })
	if err = s.collectEntries(files, hasNewerFile(files, invalidFiles)); err != nil {
		return s, err
	}
	s.countInvalidFiles(files, invalidFiles)
	for i := range s.Entries {
		s.Bytes += int64(len(s.Entries[i].Data))
	}
	return s, nil
}

// hasNewerFile reports whether one of invalidFiles was begun after the last of files, which are sorted by generation.
func hasNewerFile(files, invalidFiles []scannedFile) bool {
	return len(files) > 0 && slices.ContainsFunc(invalidFiles, func(f scannedFile) bool {
		inHeader, _ := incarnationOf(f.content)
		return inHeader.generation > files[len(files)-1].groups[0].generation
	})
}

// countInvalidFiles counts the missing groups of files whose only group is invalid. files are those with valid groups,
// sorted by generation.
//
// A new file is begun only when no group is in flight. So only the group of the newest file can be torn, and every group
// with a lower sequence number was written completely.
func (s *Scanned) countInvalidFiles(files, invalidFiles []scannedFile) {
	generation := func(f scannedFile) uint64 {
		inHeader, _ := incarnationOf(f.content)
		return inHeader.generation
	}
	var newest uint64       // the highest generation of all files
	var lastSequence uint64 // of the last valid group
	if n := len(files); n > 0 {
		last := files[n-1].groups[len(files[n-1].groups)-1]
		newest, lastSequence = last.generation, last.sequence
	}
	for _, f := range invalidFiles {
		newest = max(newest, generation(f))
	}
	for _, f := range invalidFiles {
		lost := false // groups are lost that nothing else has counted
		if generation(f) == newest {
			// The group may be torn, which salvageLast decides. Any groups between it and the last valid one are lost.
			inHeader, _ := incarnationOf(f.content)
			s.salvageLast(f.content, inHeader)
			lost = len(files) > 0 && sequenceIn(f.content) > lastSequence+1
		} else {
			// The group is corrupt. It is counted here only if no valid file precedes it. Otherwise a gap in the sequence
			// numbers has shown its loss already.
			lost = len(files) == 0 || generation(f) < files[0].groups[0].generation
		}
		if lost {
			s.Missing++ // at least
			s.Unattributed = true
		}
	}
}

// collectEntries collects the entries of files, which are sorted by generation, and counts the missing groups. It applies the
// rules at the top of this file. newerFileBegun means that the writer went on to another file after these.
func (s *Scanned) collectEntries(files []scannedFile, newerFileBegun bool) (err error) {
	const noneTorn = 0        // tells salvage that all the groups were written completely
	prevSequence := uint64(0) // the sequence number of the previous valid group; 0 before the first
	// afterGap is a concurrent group whose predecessor is absent, like group 9 in the example. Whether the predecessor is
	// corrupt depends on what follows, so the decision waits for the next iteration, or for the end of the loop.
	var afterGap *parsedGroup
	countGapAsCorrupt := func() { // the remains of the absent group are in the bytes before afterGap
		s.Missing++
		salvaged, _ := s.salvage(afterGap.invalidBefore, afterGap.incarnation, noneTorn)
		s.Unattributed = s.Unattributed || salvaged == 0
		afterGap = nil
	}
	for i := range files {
		for k := range files[i].groups {
			g := &files[i].groups[k]
			if afterGap != nil { // another valid group follows it
				countGapAsCorrupt()
			}

			// Count the groups that are missing between the previous valid group and g.
			missing := uint64(0)
			switch {
			case prevSequence == 0: // g is the first valid group
				if len(g.invalidBefore) > 0 { // but it is not at the start of its file
					missing = 1 // at least
				}
			case g.sequence == prevSequence+2 && g.concurrent: // only g's predecessor is absent, and was in flight with g
				afterGap = g
			case g.sequence > prevSequence+1:
				missing = g.sequence - (prevSequence + 1)
			}
			if missing > 0 {
				s.Missing += missing
				var previousFile *scannedFile
				if k == 0 && i > 0 {
					previousFile = &files[i-1]
				}
				salvaged, rest := s.salvageBefore(g, previousFile)
				// Before the first valid group, the number of missing groups is unknown, so any bytes left may be one.
				mayMissMore := prevSequence == 0 && len(rest) > 0
				s.Unattributed = s.Unattributed || salvaged < missing || mayMissMore
			}

			// Add g itself.
			if g.repaired {
				s.Repaired++
			}
			prevSequence = g.sequence
			s.Groups++
			if s.Entries, err = g.appendTo(s.Entries); err != nil {
				return fmt.Errorf("journal group %d: %w", g.sequence, err)
			}
		}
	}
	if afterGap != nil && newerFileBegun {
		countGapAsCorrupt()
	} else if afterGap != nil {
		// No group follows, so the absent group may have been in flight at the crash.
		s.salvageLast(afterGap.invalidBefore, afterGap.incarnation)
	}
	if n := len(files); n > 0 {
		// A group after the last valid one may have been in flight at the crash too.
		s.salvageLast(files[n-1].afterLastGroup, files[n-1].groups[0].incarnation)
	}
	return nil
}

// salvageBefore salvages the groups that are missing before g. If g is the first valid group of its file, they may begin at the
// end of previousFile, which is nil otherwise or if no file precedes. salvageBefore returns the number of groups whose entries
// were all found, and the rest of g.invalidBefore.
func (s *Scanned) salvageBefore(g *parsedGroup, previousFile *scannedFile) (salvaged uint64, rest []byte) {
	const noneTorn = 0 // tells salvage that all the groups were written completely
	if previousFile != nil {
		salvaged, _ = s.salvage(previousFile.afterLastGroup, previousFile.groups[0].incarnation, noneTorn)
	}
	tornSequence := uint64(noneTorn)
	if g.concurrent { // g's predecessor was in flight with g, and may be torn
		tornSequence = g.sequence - 1
	}
	salvagedHere, rest := s.salvage(g.invalidBefore, g.incarnation, tornSequence)
	return salvaged + salvagedHere, rest
}

// recoverFault turns a fault on a mapped file into an error. An unreadable file is never skipped, because it may hold the
// only copy of records.
//
// Defer recoverFault with the result of debug.SetPanicOnFault(true) as oldSetting. The error refers to the file or files as name.
func recoverFault(name string, oldSetting bool, err *error) {
	debug.SetPanicOnFault(oldSetting)
	if p := recover(); p != nil {
		if _, fault := p.(interface{ Addr() uintptr }); !fault {
			panic(p)
		}
		*err = fmt.Errorf("read journal %s: %w: %v", name, unix.EIO, p)
	}
}

// scannedFile is a parsed journal file. It is the zero value for an unused file.
type scannedFile struct {
	content        []byte        // mapped; set even after an error
	groups         []parsedGroup // their bodies point into content
	afterLastGroup []byte        // the bytes after the last group
	truncated      bool          // the file ends within a group or a block
}

// readGroups maps and parses one file. A file that ends within its first header is reported as truncated, not as an error.
func readGroups(path string) (f scannedFile, err error) {
	defer recoverFault(path, debug.SetPanicOnFault(true), &err)
	f.content, err = mapIfUsed(path)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return scannedFile{truncated: true}, nil
	}
	if err == nil {
		f.parse()
	}
	return f, err
}

// mapIfUsed maps a file. It returns nil if the file is unused, which means that its first header is all zeros, apart from
// at most one corrupt byte. It returns io.ErrUnexpectedEOF if a used file ends within that header.
func mapIfUsed(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var head, zeros [groupHeaderBytes]byte
	if n, err := f.ReadAt(head[:], 0); n < len(head) {
		if !errors.Is(err, io.EOF) {
			return nil, err
		}
		// A file that is shorter than a header is unused if it holds only zeros, and truncated otherwise.
		if differentBytes(head[:], zeros[:]) > 0 {
			return nil, io.ErrUnexpectedEOF
		}
		return nil, nil
	}
	if differentBytes(head[:], zeros[:]) <= 1 {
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

// isOfAnotherVersion reports whether a file begins with a group of an unknown format version. An unknown version byte may also
// be corruption of our own version. It counts as corruption, and the result is false, in two cases:
//   - A valid header of our version follows in the file.
//   - The group is otherwise valid, and its version differs from ours in one bit. A later format must therefore choose a
//     version that differs in more bits.
func isOfAnotherVersion(b []byte) bool {
	// The magic of every version is the prefix magicFamily, followed by the version byte.
	_, hasOurMagic := incarnationOf(b)
	if hasOurMagic || !strings.HasPrefix(string(b[:groupHeaderBytes]), magicFamily) {
		return false
	}
	const posVersion = len(magicFamily)
	_, repairable := repairGroup(b)
	differsInOneBit := bits.OnesCount8(b[posVersion]^magic[posVersion]) == 1
	if repairable && differsInOneBit {
		return false
	}
	for ; len(b) >= groupHeaderBytes; b = b[min(Block, len(b)):] {
		if validHeader(b) {
			return false
		}
	}
	return true
}

// parse finds the valid groups of the file's current incarnation, in sequence order. It skips invalid blocks, so it finds
// the groups that follow a corrupt one, and it ignores stale groups of earlier incarnations.
//
// The first header names the current incarnation. If that header is corrupt, parse takes the incarnation from the first
// valid group that resembles it. That is safe, because the salt of another incarnation differs in many more bits than
// corruption is likely to flip.
func (f *scannedFile) parse() {
	b := f.content
	current, _ := incarnationOf(b) // read even from a corrupt header
	confirmed := validHeader(b)    // current comes from a valid header
	f.afterLastGroup = b
	prevSequence := uint64(0) // the sequence of the previous valid group
	for len(b) > 0 {
		g, ok := parseGroup(b) // sets g.incarnation even if the group is invalid
		// Repair an invalid group only if its header has the right salt or generation. One wrong byte cannot spoil both.
		inHeader, _ := incarnationOf(b)
		mayBeOfIncarnation := inHeader.salt == current.salt || inHeader.generation == current.generation
		if !ok && mayBeOfIncarnation {
			if repaired, valid := repairGroup(b); valid {
				g, ok = repaired, true
				g.repaired = true
			}
		}
		if ok && !confirmed && current.resembles(g.incarnation) {
			current, confirmed = g.incarnation, true
		}
		// The file is truncated if an intact header announces more bytes than the file has.
		if !ok && validHeader(b) && g.incarnation == current && sizeIn(b) > int64(len(b)) {
			f.truncated = true
		}
		isNextGroup := ok && g.incarnation == current && g.sequence > prevSequence
		if !isNextGroup {
			b = b[min(Block, len(b)):] // try the next block
			continue
		}
		g.invalidBefore = f.afterLastGroup[:len(f.afterLastGroup)-len(b)] // the blocks that were skipped since the previous valid group
		f.groups = append(f.groups, g)
		prevSequence = g.sequence
		b = b[min(g.size, int64(len(b))):]
		f.afterLastGroup = b
	}
	// A file is created with whole blocks. If it ends in the last group's padding or in the next header, it was cut short.
	if len(f.afterLastGroup) < groupHeaderBytes && len(f.content)%Block != 0 {
		f.truncated = true
	}
}

// Discard durably removes all journal files in dir, from the oldest to the newest. In any other order, a crash could leave
// a gap between the remaining files, which Scan would report as corruption.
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

// generationOf returns the generation in a file's first header, or 0 if the file is unused or unreadable.
//
// Discard thus removes unused files first. A file can read as unused and yet have groups on disk: Recycle has zeroed its
// header, but the flush has failed. Those groups are older than all others, so the file must be the first to go.
func generationOf(path string) uint64 {
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	var head [groupHeaderBytes]byte
	n, _ := f.ReadAt(head[:], 0) // a short read gives generation 0
	inHeader, _ := incarnationOf(head[:n])
	return inHeader.generation
}
