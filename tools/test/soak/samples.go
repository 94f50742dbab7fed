package soak

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"millrace/tools/test/rig"
)

// sample is the broker's resource use at one point in time.
type sample struct {
	at         time.Time
	life       int // index in the plan
	rssBytes   int64
	files      int64 // open descriptors
	maps       int64 // lines of /proc/PID/maps
	goroutines int64
	corrupt    int64 // corrupt ranges reported by the broker; must be 0
	entries    int64 // files and directories below the data dir
}

// take measures the broker. An error means that it has just ended or is not there yet.
func take(ctx context.Context, b *rig.Broker, data string) (s sample, err error) {
	s.at = time.Now()
	if s.rssBytes, s.files, s.maps, err = b.Resources(); err != nil {
		return s, err
	}
	if err := s.ask(ctx, b.HTTP); err != nil {
		return s, err
	}
	s.entries, err = count(data)
	return s, err
}

// field reads the number after a name at the beginning of a line.
func field(text []byte, name string) (int64, error) {
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			if f := strings.Fields(rest); len(f) > 0 {
				x, err := strconv.ParseFloat(f[0], 64)
				return int64(x), err
			}
		}
	}
	return 0, fmt.Errorf("no line starts with %q", name)
}

// ask reads the broker's metrics.
func (s *sample) ask(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	text, err := rig.Get(ctx, "http://"+addr+"/metrics")
	if err != nil {
		return err
	}
	if s.goroutines, err = field(text, "go_goroutines "); err != nil {
		return err
	}
	_, corrupt, found := strings.Cut(string(text), "\nmillrace_log_corrupt_ranges_total{")
	if !found {
		return fmt.Errorf("%s does not export millrace_log_corrupt_ranges_total", addr)
	}
	_, corrupt, _ = strings.Cut(corrupt, "}")
	s.corrupt, err = field([]byte(corrupt), "")
	return err
}

// count returns the number of files and directories below dir; concurrent deletions are ignored.
func count(dir string) (n int64, err error) {
	err = filepath.WalkDir(dir, func(string, fs.DirEntry, error) error {
		n++
		return nil
	})
	return n, err
}

// tsv formats the sample as a line of samples.tsv.
func (s sample) tsv(begin time.Time) string {
	return fmt.Sprintf("%.1f\t%d\t%d\t%d\t%d\t%d\t%d\n", s.at.Sub(begin).Seconds(), s.life, s.rssBytes, s.files, s.maps, s.goroutines, s.entries)
}

const tsvHeader = "second\tlife\trss_bytes\topen_files\tmaps\tgoroutines\tdir_entries\n"
