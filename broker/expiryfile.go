package broker

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// clockFile saves the expiry clock in each log dir for the next start. Its modification time is the expiry clock's
// time. The file is empty unless a jump is on probation; then it holds the probation time served and the wall-clock
// time, in milliseconds:
//
//	3600000 1797700000000
const clockFile = ".millrace_clock"

// clockState is the expiry clock as saved by the previous process. It is zero if nothing was saved.
type clockState struct {
	lastMs   int64 // the expiry clock's time
	servedMs int64 // probation time served
	wallMs   int64 // the wall-clock time, if on probation
}

// saveInterval is how often the clock is saved.
const saveInterval = time.Minute

// loadClockState returns the most recent state saved in dirs. Apache Kafka writes no clock file, so for its dirs the
// modification time of a checkpoint file is used.
func loadClockState(dirs []string) (past clockState) {
	for _, dir := range dirs {
		for _, name := range []string{clockFile, "recovery-point-offset-checkpoint"} {
			path := filepath.Join(dir, name)
			fi, err := os.Stat(path)
			if err != nil {
				continue
			}
			if last := fi.ModTime().UnixMilli(); last > past.lastMs {
				past = clockState{lastMs: last}
				if name == clockFile {
					past.readProbation(path)
				}
			}
			break
		}
	}
	return past
}

// readProbation reads the probation fields from a clock file, if it has them.
func (p *clockState) readProbation(path string) {
	b, _ := os.ReadFile(path)
	if n, _ := fmt.Sscanf(string(b), "%d %d\n", &p.servedMs, &p.wallMs); n < 2 {
		p.servedMs, p.wallMs = 0, 0
	}
}

// persistIn saves the clock in dirs periodically until stop is called.
func (c *expiryClock) persistIn(dirs []string) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.dirs = dirs
	c.saveTimer = time.AfterFunc(0, c.savePeriodically)
}

// savePeriodically saves the clock and schedules the next save.
func (c *expiryClock) savePeriodically() {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.saveTimer == nil {
		return
	}
	c.write()
	c.saveTimer.Reset(saveInterval) // only after the write, so that a hung disk blocks just one goroutine
}

// stop saves the clock one last time.
func (c *expiryClock) stop() {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.saveTimer != nil {
		c.write()
		c.saveTimer.Stop()
		c.saveTimer = nil
	}
}

// write saves the clock in every dir. It does not hold mu during I/O, because every log reads the clock. Errors are
// ignored: the next start then trusts its wall clock or restarts the probation.
func (c *expiryClock) write() {
	c.mu.Lock()
	now, content := time.UnixMilli(c.now()), []byte(nil)
	if c.suspectMs != 0 {
		wall, up := c.read()
		content = fmt.Appendf(nil, "%d %d\n", up-c.sinceMs, wall)
	}
	c.mu.Unlock()
	for _, dir := range c.dirs {
		path := filepath.Join(dir, clockFile)
		if b, err := os.ReadFile(path); err == nil && bytes.Equal(b, content) {
			_ = os.Chtimes(path, now, now)
			continue
		}
		next := path + ".tmp" // so that a crash cannot leave the file with a suspect modification time
		if os.WriteFile(next, content, 0o644) == nil && os.Chtimes(next, now, now) == nil {
			_ = os.Rename(next, path)
		}
	}
}
