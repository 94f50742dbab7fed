package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// recentBytes is the size of a file's end that counts as recently written.
const recentBytes = 200

// errNoFile means that there is nothing to damage, as in a log dir that was wiped a moment ago.
var errNoFile = errors.New("no file has any data")

type storedFile struct {
	path     string
	modified time.Time
}

func (f storedFile) inJournal() bool { return filepath.Base(filepath.Dir(f.path)) == ".journal" }

// class is equal for the files that have the same purpose.
func (f storedFile) class() string {
	switch {
	case f.inJournal():
		return ".journal"
	case strings.Contains(f.path, "__cluster_metadata"):
		return "metadata" + filepath.Ext(f.path)
	}
	return strings.Trim(filepath.Base(f.path), "0123456789")
}

// listFiles returns the files of some disks that are not empty, the most recently modified first.
func listFiles(disks []*disk) (files []storedFile) {
	for _, d := range disks {
		_ = filepath.WalkDir(d.logDir(), func(path string, entry fs.DirEntry, err error) error {
			if err != nil {
				return nil // a running node removes files
			}
			if info, err := entry.Info(); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
				files = append(files, storedFile{path, info.ModTime()})
			}
			return nil
		})
	}
	slices.SortStableFunc(files, func(a, b storedFile) int { return b.modified.Compare(a.modified) })
	return files
}

// anyFile gives each class of files the same chance, however few files it has.
func anyFile(files []storedFile, rng *rand.Rand) storedFile {
	classes := map[string][]storedFile{}
	for _, f := range files {
		classes[f.class()] = append(classes[f.class()], f)
	}
	class := classes[slices.Sorted(maps.Keys(classes))[rng.IntN(len(classes))]]
	return class[rng.IntN(len(class))]
}

func removeFile(disks []*disk, rng *rand.Rand) (what string, err error) {
	files := listFiles(disks)
	if len(files) == 0 {
		return errNoFile.Error(), nil
	}
	path := anyFile(files, rng).path
	return "removed " + path, os.RemoveAll(path)
}

// flipBit flips a bit at the end of the journal, at the end of another recently modified file, or anywhere in any file.
func flipBit(disks []*disk, rng *rand.Rand) (what string, err error) {
	// A replica with a corrupt topic ID stays offline until an operator repairs the file, so its cluster would never be in sync.
	files := slices.DeleteFunc(listFiles(disks), func(f storedFile) bool {
		return filepath.Base(f.path) == "partition.metadata" && !strings.Contains(f.path, "__cluster_metadata")
	})
	journal := slices.DeleteFunc(slices.Clone(files), func(f storedFile) bool { return !f.inJournal() })
	var candidates []storedFile
	window := recentBytes
	switch n := rng.IntN(10); {
	case len(files) == 0:
	case n < 4:
		candidates = journal
	case n < 6:
		candidates = files[rng.IntN(min(len(files), 10)):]
	default:
		candidates, window = []storedFile{anyFile(files, rng)}, 1<<30
	}
	for _, f := range slices.Concat(candidates, files) {
		what, err := flipBitIn(f.path, window, rng)
		if !errors.Is(err, errNoFile) && !errors.Is(err, fs.ErrNotExist) {
			return what, err
		}
	}
	return errNoFile.Error(), nil
}

// flipBitIn flips a bit among the last bytes of a file, not counting the zeros with which it was preallocated.
func flipBitIn(path string, last int, rng *rand.Rand) (what string, err error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	content = bytes.TrimRight(content, "\x00")
	if len(content) == 0 {
		return "", errNoFile
	}
	at, bit := len(content)-1-rng.IntN(min(len(content), last)), rng.IntN(8)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	// The write covers a whole page. A cached copy of that page would undo what a running node has appended since.
	evict := func() error { return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) }
	if err := evict(); err != nil {
		return "", err
	}
	_, err = f.WriteAt([]byte{content[at] ^ 1<<bit}, int64(at))
	return fmt.Sprintf("flipped bit %d of byte %d of %d in %s", bit, at, len(content), path), errors.Join(err, f.Sync(), evict())
}

func (d *disk) oldCopy() string { return d.Root + ".copy" }

// takeCopy copies the log dir while its node runs.
func (d *disk) takeCopy() error {
	if err := errors.Join(os.RemoveAll(d.oldCopy()), os.Mkdir(d.oldCopy(), 0o755)); err != nil {
		return err
	}
	_ = exec.Command("cp", "-a", "--sparse=always", d.logDir()+"/.", d.oldCopy()).Run() // it fails for a file that is removed meanwhile
	return nil
}

func (d *disk) restoreCopy() error {
	return errors.Join(d.wipe(), shell(fmt.Sprintf("cp -a %s/. %s", d.oldCopy(), d.logDir())))
}

// wipe leaves an empty log dir, as an operator does who replaces a disk.
func (d *disk) wipe() error {
	return errors.Join(os.RemoveAll(d.logDir()), os.Mkdir(d.logDir(), 0o755))
}

// inflict damages some disks of a node, and says what it has done.
func (d damage) inflict(disks []*disk, rng *rand.Rand) (what string, err error) {
	switch d {
	case flippedBit:
		return flipBit(disks, rng)
	case removedFile:
		return removeFile(disks, rng)
	case rollback:
		return "restored the old copy", forEach(disks, (*disk).restoreCopy)
	}
	return "emptied the log dir", forEach(disks, (*disk).wipe)
}

func forEach[T any](values []T, f func(T) error) (err error) {
	for _, v := range values {
		err = errors.Join(err, f(v))
	}
	return err
}
