package clock

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"

	"millrace/broker/base/process"
	"millrace/segment/vfs"
)

const (
	fileName     = ".millrace_clock"
	saveInterval = time.Minute
)

// saved is the content of the file.
type saved struct {
	BootID string `json:"boot_id"`
	UpMs   int64  `json:"up_ms"`
	TimeMs int64  `json:"time_ms"`
	State  state  `json:"state"`
}

func checksum(text []byte) []byte { return fmt.Appendf(nil, "%08x", crc32.ChecksumIEEE(text)) }

func (s saved) encode() []byte {
	text, _ := json.Marshal(s) // it has only numbers, strings and booleans
	return fmt.Appendf(nil, "%s %s\n", checksum(text), text)
}

func decode(content []byte) (s saved, ok bool) {
	sum, text, _ := bytes.Cut(bytes.TrimSpace(content), []byte(" "))
	if !bytes.Equal(sum, checksum(text)) || json.Unmarshal(text, &s) != nil {
		return saved{}, false
	}
	return s, true
}

func (s saved) lastRun() lastRun {
	last := lastRun{timeMs: s.TimeMs, expiryMs: s.State.Expiry.Base + s.UpMs}
	if jump := s.State.Expiry.Jump; jump != (probation{}) {
		last.servedMs = s.UpMs - jump.SinceMs
	}
	return last
}

// BootID returns a text that changes with every boot, or "" if the system has none.
func BootID() string { return process.ReadFile("/proc/sys/kernel/random/boot_id") }

// load returns the state that follows from the most recent one in dirs.
func load(dirs []string, bootID string, r reading) state {
	var sameBoot saved
	var last lastRun
	for _, dir := range dirs {
		content, _ := os.ReadFile(filepath.Join(dir, fileName))
		s, ok := decode(content)
		run := s.lastRun()
		if !ok {
			run = lastModified(dir)
		}
		if run.timeMs > last.timeMs {
			last = run
		}
		if bootID != "" && s.BootID == bootID && s.UpMs <= r.upMs && s.UpMs >= sameBoot.UpMs {
			sameBoot = s
		}
	}
	if sameBoot.BootID != "" {
		return sameBoot.State
	}
	return afterBoot(last, r)
}

// lastModified says when a node last ran in a dir without a valid file. A damaged file still has its modification
// time, and Apache Kafka writes only the checkpoint.
func lastModified(dir string) lastRun {
	for _, name := range []string{fileName, "recovery-point-offset-checkpoint"} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err == nil {
			return lastRun{timeMs: info.ModTime().UnixMilli(), expiryMs: info.ModTime().UnixMilli()}
		}
	}
	return lastRun{}
}

// SaveIn saves the state in a log dir from the first verdict until Close, unless failed returns an error.
func (c *Clock) SaveIn(fs vfs.FS, dir string, failed func() error) {
	c.savers.Go(func() {
		tick := time.NewTicker(saveInterval)
		defer tick.Stop()
		for decided, stopped := c.decided, false; !stopped; {
			select {
			case <-decided:
				decided = nil
			case <-tick.C:
			case <-c.closed:
				stopped = true
			}
			if failed() == nil {
				c.save(fs, dir)
			}
		}
	})
}

// save ignores errors, because an older state serves nearly as well, and the log dir reports a full or failed disk.
func (c *Clock) save(fs vfs.FS, dir string) {
	var s saved
	c.step(func(r reading) { s = saved{c.bootID, r.upMs, c.state.base(r) + r.upMs, c.state} })
	if s.State.Basis != undecided {
		_ = vfs.Replace(fs, filepath.Join(dir, fileName), s.encode(), true)
	}
}

// Close saves the state once more. The Clock can still be read.
func (c *Clock) Close() {
	close(c.closed)
	c.savers.Wait()
}
