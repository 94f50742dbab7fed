package broker

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// clockFile is in each log dir for the next start. The time of its last change is the time by which things expired last. While the
// clock is doubted it says for how long already, and what the clock was then, in ms; else it is empty:
//
//	3600000 1797700000000
const clockFile = ".millrace_clock"

// pastClock is what the last process has left of its clock; zero: nothing.
type pastClock struct {
	lastMs   int64 // things expired by it
	servedMs int64 // the wall clock had been doubted for so long
	wallMs   int64 // and said this
}

// keepEvery is how often the times are set.
const keepEvery = time.Minute

// loadClockState reads it from the dir that was used last. Apache Kafka leaves no such file, but writes checkpoints.
func loadClockState(dirs []string) (past pastClock) {
	for _, dir := range dirs {
		for _, name := range []string{clockFile, "recovery-point-offset-checkpoint"} {
			path := filepath.Join(dir, name)
			fi, err := os.Stat(path)
			if err != nil {
				continue
			}
			if last := fi.ModTime().UnixMilli(); last > past.lastMs {
				past = pastClock{lastMs: last}
				if name == clockFile {
					past.readDoubt(path)
				}
			}
			break
		}
	}
	return past
}

// readDoubt reads what the file says of a clock that is doubted, if it does.
func (p *pastClock) readDoubt(path string) {
	b, _ := os.ReadFile(path)
	if n, _ := fmt.Sscanf(string(b), "%d %d\n", &p.servedMs, &p.wallMs); n < 2 {
		p.servedMs, p.wallMs = 0, 0
	}
}

// persistIn has the times set in dirs from now on, until stop.
func (c *expiryClock) persistIn(dirs []string) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.dirs = dirs
	c.kept = time.AfterFunc(0, c.keep)
}

// keep sets them each minute.
func (c *expiryClock) keep() {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.kept == nil {
		return
	}
	c.write()
	c.kept.Reset(keepEvery) // only now, so that a disk that hangs holds one goroutine
}

// stop sets them a last time.
func (c *expiryClock) stop() {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.kept != nil {
		c.write()
		c.kept.Stop()
		c.kept = nil
	}
}

// write sets them now, without holding mu: a disk may be slow, and every log asks for the time. Where it fails the next start believes
// its clock, or the day of doubt begins anew.
func (c *expiryClock) write() {
	c.mu.Lock()
	now, doubt := time.UnixMilli(c.now()), []byte(nil)
	if c.doubted != 0 {
		wall, up := c.read()
		doubt = fmt.Appendf(nil, "%d %d\n", up-c.sinceMs, wall)
	}
	c.mu.Unlock()
	for _, dir := range c.dirs {
		path := filepath.Join(dir, clockFile)
		if b, err := os.ReadFile(path); err == nil && bytes.Equal(b, doubt) {
			_ = os.Chtimes(path, now, now)
			continue
		}
		next := path + ".tmp" // a kill must not leave the time of a clock that is doubted
		if os.WriteFile(next, doubt, 0o644) == nil && os.Chtimes(next, now, now) == nil {
			_ = os.Rename(next, path)
		}
	}
}
