package segmenttest

import (
	"io/fs"
	"iter"
	"math"
	"strings"
	"syscall"
)

// kind is the type of an event.
type kind uint8

const (
	evWrite    kind = iota // bytes through the page cache
	evBegin                // a write of the engine is handed to the kernel
	evTruncate             // the size becomes Off
	evAllocate             // the size grows to Off if it is smaller
	evSync                 // of a file
	evName                 // an entry for a new node
	evRename
	evRemove
	evSyncDir
	evSyncfs
	evDone // an operation of the engine is done
	evSyncFailed
	evSyncfsFailed
)

// never is the Done index of an operation that has not completed.
const never = math.MaxInt

// event is one recorded operation.
type event struct {
	Kind    kind
	Durable bool // evBegin: with RWF_DSYNC
	Dir     bool // evName: of a directory
	Node    int
	Off     int64
	Data    []byte
	At      entry // evName, evRename: the new entry
	From    entry // evRename, evRemove: the old entry
	Done    int   // index of the completing event; the event's own index unless it is an engine operation
}

// entry is a name in a directory.
type entry struct {
	Dir  int
	Name string
}

// tree maps directory entries to nodes.
type tree map[entry]int

func (t tree) apply(e *event) {
	switch e.Kind {
	case evName:
		t[e.At] = e.Node
	case evRename:
		delete(t, e.From)
		t[e.At] = e.Node
	case evRemove:
		delete(t, e.From)
	}
}

// changesContent and changesNames report whether an event changes the content of a file, or a directory.
func (e *event) changesContent() bool { return e.Kind <= evAllocate }
func (e *event) changesNames() bool   { return e.Kind >= evName && e.Kind <= evRemove }

func splitPath(path string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for part := range strings.SplitSeq(path, "/") {
			if part != "" && part != "." && !yield(part) {
				return
			}
		}
	}
}

func inoOf(fi fs.FileInfo) uint64 {
	if st, ok := fi.Sys().(*syscall.Stat_t); ok {
		return st.Ino
	}
	return 0
}
