package segmenttest

// Recording is the sequence of events that a Recorder has seen.
type Recording struct {
	Events []event
}

// Recording returns what was recorded so far.
func (r *Recorder) Recording() *Recording {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.scanAllIndexes()
	return &Recording{append([]event(nil), r.events...)}
}

// Positions returns the number of positions at which a crash can happen.
func (rec *Recording) Positions() int { return len(rec.Events) + 1 }

// Crash is a power loss after the first At events of a recording.
//
// A change to a file is certain if it was a completed write with RWF_DSYNC, or if it completed before the start of a
// completed sync of the file or its file system. A change to a directory is certain if the directory was synced after
// it. All other changes are pending: each may or may not have reached the disk, in any order, and a write may have
// reached it partially, in sectors of 512 bytes. A pending write may also have extended the file with zeros. A change
// that was pending when a sync of its file failed stays pending forever.
type Crash struct {
	rec *Recording
	At  int

	names   []int        // pending changes of directories, indexes of events
	first   int          // how many of names precede a certain change
	certain map[int]bool // indexes of events that are certain
	files   map[int]*fileAt
	pending []int // pending changes of contents
}

// fileAt is a file at the time of a crash: its last certain state, and the changes after that.
type fileAt struct {
	base  content
	later []int // events, of which some are certain
}

// Crash works out which changes are certain and which are pending at a position.
func (rec *Recording) Crash(at int) *Crash {
	c := &Crash{rec: rec, At: at, certain: map[int]bool{}, files: map[int]*fileAt{}}
	synced, all := rec.syncs(at)
	dropped := rec.failedToSync(at)
	for i := range rec.Events[:at] {
		e := &rec.Events[i]
		switch {
		case e.changesNames():
			if i < all || e.Kind != evRemove && i < synced[e.At.Dir] || e.Kind != evName && i < synced[e.From.Dir] {
				c.certain[i] = true
				c.first = len(c.names)
			} else {
				c.names = append(c.names, i)
			}
		case e.changesContent():
			f := c.files[e.Node]
			if f == nil {
				f = &fileAt{}
				c.files[e.Node] = f
			}
			certain := e.Done < max(all, synced[e.Node]) && !dropped[i] || e.Durable && e.Done < at
			if certain && len(f.later) == 0 {
				f.base.apply(e)
				continue
			}
			f.later = append(f.later, i)
			if certain {
				c.certain[i] = true
			} else {
				c.pending = append(c.pending, i)
			}
		}
	}
	return c
}

// syncs returns, for each node and for the whole file system, the start of the last sync that completed before at.
func (rec *Recording) syncs(at int) (synced map[int]int, all int) {
	synced, all = map[int]int{}, -1
	for i := range rec.Events[:at] {
		switch e := &rec.Events[i]; {
		case e.Kind == evSyncfs:
			all = i
		case e.Kind == evSync || e.Kind == evSyncDir:
			synced[e.Node] = i
		}
	}
	for i := range rec.Events[:at] {
		if n := rec.Events[i].Node; all > synced[n] {
			synced[n] = all
		}
	}
	return synced, all
}

// failedToSync returns the indexes of the content changes that a failed sync before at has dropped.
func (rec *Recording) failedToSync(at int) map[int]bool {
	out := map[int]bool{}
	for j := range rec.Events[:at] {
		failed := &rec.Events[j]
		if failed.Kind != evSyncFailed && failed.Kind != evSyncfsFailed {
			continue
		}
		synced, _ := rec.syncs(j)
		for i := range rec.Events[:j] {
			e := &rec.Events[i]
			if e.changesContent() && e.Done >= synced[e.Node] && (failed.Kind == evSyncfsFailed || e.Node == failed.Node) {
				out[i] = true
			}
		}
	}
	return out
}

// content is the content of a file. The bytes between len(data) and size are zeros.
type content struct {
	data []byte
	size int64
}

func (c *content) apply(e *event) {
	switch e.Kind {
	case evWrite, evBegin:
		c.write(e.Data, e.Off)
	case evTruncate:
		c.size = e.Off
		if int64(len(c.data)) > e.Off {
			c.data = c.data[:e.Off]
		}
	case evAllocate:
		c.size = max(c.size, e.Off)
	}
}

func (c *content) write(b []byte, off int64) {
	end := off + int64(len(b))
	c.size = max(c.size, end)
	if n := end - int64(len(c.data)); n > 0 {
		c.data = append(c.data, make([]byte, n)...)
	}
	copy(c.data[off:], b)
}

// sector is the number of bytes that a disk writes atomically.
const sector = 512

// applyPart applies the sectors of a write for which keep returns true, counted from its first sector. If size is set,
// the file grows as if the whole write had been applied.
func (c *content) applyPart(e *event, size bool, keep func(sector int) bool) {
	end := e.Off + int64(len(e.Data))
	for i, from := 0, e.Off; from < end; i++ {
		to := min(from-from%sector+sector, end)
		if keep(i) {
			c.write(e.Data[from-e.Off:to-e.Off], from)
		}
		from = to
	}
	if size {
		c.size = max(c.size, end)
	}
}

// sectors returns how many sectors a write touches.
func (e *event) sectors() int {
	if e.Kind != evWrite && e.Kind != evBegin || len(e.Data) == 0 {
		return 1
	}
	return int((e.Off+int64(len(e.Data))-1)/sector-e.Off/sector) + 1
}
