package segmenttest

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// isIndex reports whether path names an index file, which is written without going through the Recorder.
func isIndex(path string) bool {
	name := filepath.Base(path)
	for _, state := range []string{".deleted", ".cleaned", ".swap", ".tmp"} {
		name = strings.TrimSuffix(name, state)
	}
	return strings.HasSuffix(name, ".index") || strings.HasSuffix(name, ".timeindex")
}

// scanAllIndexes records the changes to index files in all directories.
func (r *Recorder) scanAllIndexes() {
	r.scanIndexes(r.root)
	entries, _ := os.ReadDir(r.root)
	for _, e := range entries {
		if e.IsDir() {
			r.scanIndexes(filepath.Join(r.root, e.Name()))
		}
	}
}

// scanIndexesFor records at least the changes to index files that an operation on an open file or directory concerns.
func (r *Recorder) scanIndexesFor(fd int) {
	if !r.LazyIndexes {
		r.scanAllIndexes()
		return
	}
	link := "/proc/self/fd/" + strconv.Itoa(fd)
	path, linkErr := os.Readlink(link)
	fi, err := os.Stat(link)
	switch {
	case linkErr != nil || err != nil || !strings.HasPrefix(path, r.root): // the root may be behind a symbolic link
		r.scanAllIndexes()
	case fi.IsDir():
		r.scanIndexes(path)
	case isIndex(path):
		r.scanIndexes(filepath.Dir(path))
	}
}

// scanIndexes records the changes to index files in one directory.
func (r *Recorder) scanIndexes(dir string) {
	at := r.entry(filepath.Join(dir, "x")).Dir
	if at < 0 {
		return
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return
	}
	there := map[string]bool{}
	for _, e := range entries {
		name := e.Name()
		there[name] = true
		if !isIndex(name) {
			continue
		}
		path := filepath.Join(dir, name)
		b, err := os.ReadFile(path)
		if err != nil {
			delete(there, name)
			continue
		}
		old := r.lookup(path)
		n := old
		if fi, err := os.Lstat(path); err == nil && (old == nil || old.ino != inoOf(fi)) {
			// The file is new, or has been replaced.
			if n, err = r.adopt(path, false); err != nil {
				continue
			}
			n.foreign = true
			r.record(event{Kind: evName, At: entry{at, name}, Node: n.id})
		}
		r.diffContent(n, b)
	}
	for e, id := range r.tree {
		if e.Dir == at && r.nodes[id].foreign && !there[e.Name] {
			r.record(event{Kind: evRemove, From: e})
		}
	}
}

// diffContent records the changes to a file since it was last seen, as one write.
func (r *Recorder) diffContent(n *node, b []byte) {
	old := n.seen
	n.seen = b
	if len(b) < len(old) {
		r.record(event{Kind: evTruncate, Node: n.id, Off: int64(len(b))})
		old = old[:len(b)]
	} else if len(b) > len(old) {
		r.record(event{Kind: evAllocate, Node: n.id, Off: int64(len(b))})
		old = append(old[:len(old):len(old)], make([]byte, len(b)-len(old))...)
	}
	if bytes.Equal(b, old) {
		return
	}
	from, to := 0, len(b)
	for b[from] == old[from] {
		from++
	}
	for b[to-1] == old[to-1] {
		to--
	}
	r.record(event{Kind: evWrite, Node: n.id, Off: int64(from), Data: b[from:to]})
}
