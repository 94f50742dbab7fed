package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/bench/load/result"
)

// row is one phase of one contender in one round.
type row struct {
	Scenario string `json:"scenario"`
	// Setting distinguishes cases of a scenario that have the same partition count.
	Setting string    `json:"setting,omitempty"`
	Peer    string    `json:"peer"`
	Round   int       `json:"round"`
	Time    time.Time `json:"time"`
	// Together is set if another load client was deliberately running at the same time.
	Together bool `json:"together,omitempty"`
	// Rising is set if Kafka was still getting faster at the end of the warm-up.
	Rising bool `json:"rising,omitempty"`
	// Machine and Broker let a plot state its conditions.
	Machine string `json:"machine,omitempty"`
	Broker  string `json:"broker,omitempty"`
	result.Phase
}

// rows are all rows of a run, kept in memory and, as JSON lines, in a file.
type rows struct {
	all  []row
	file *os.File
	// lenient allows errors in the rows of brokers other than Millrace, for suites in which failing under load is a
	// result.
	lenient bool
	// notes describe the measurements that failed.
	notes   []string
	machine string
}

// newRows creates the file of raw rows for a new run.
func newRows(dir, name string) (*rows, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f, err := os.Create(filepath.Join(dir, time.Now().UTC().Format("20060102T150405Z")+"-"+name+".jsonl"))
	if err != nil {
		return nil, err
	}
	return &rows{file: f}, nil
}

// readRows returns the rows in a comma-separated list of files.
func readRows(paths string) (*rows, error) {
	r := new(rows)
	for path := range strings.SplitSeq(paths, ",") {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		for line := range bytes.Lines(text) {
			var x row
			if err := json.Unmarshal(line, &x); err != nil {
				return nil, fmt.Errorf("read %s: %w", path, err)
			}
			r.all = append(r.all, x)
		}
	}
	return r, nil
}

// add records a row. A row with errors fails the run, because its figures are meaningless.
func (r *rows) add(x row) error {
	r.all = append(r.all, x)
	b, err := json.Marshal(x)
	if err != nil {
		return err
	}
	if _, err := r.file.Write(append(b, '\n')); err != nil {
		return err
	}
	if x.Errors > 0 && !r.mayFail(x.Peer) {
		return fmt.Errorf("%s of %s, round %d: %d errors, the first: %s", x.Phase.Phase, x.Peer, x.Round, x.Errors, x.FirstError)
	}
	return nil
}

// mayFail reports whether the run continues after a failure of the given contender.
func (r *rows) mayFail(peer string) bool {
	return r.lenient && peer != ours
}

// note records a failed measurement and prints it immediately.
func (r *rows) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	fmt.Fprintln(os.Stderr, text)
	r.notes = append(r.notes, text)
}

// cell identifies the rows that differ only in their round.
type cell struct {
	scenario, phase string
	partitions      int
	setting         string
	peer            string
}

func (x row) cell() cell { return cell{x.Scenario, x.Phase.Phase, x.Partitions, x.Setting, x.Peer} }

// cellOf returns a case without a setting or a contender.
func cellOf(scenario, phase string, partitions int) cell {
	return cell{scenario, phase, partitions, "", ""}
}

// in returns the same case with another setting.
func (c cell) in(setting string) cell { c.setting = setting; return c }

// with returns the same case for another contender.
func (c cell) with(peer string) cell { c.peer = peer; return c }

// of returns the rows of a cell.
func (r *rows) of(c cell) []row {
	return slices.DeleteFunc(slices.Clone(r.all), func(x row) bool { return x.cell() != c })
}

// withoutFailedCells returns the rows of the cells in which no round had errors.
func (r *rows) withoutFailedCells() *rows {
	failed, rest := r.cells(func(x row) bool { return x.Errors > 0 }), *r
	rest.all = slices.DeleteFunc(slices.Clone(r.all), func(x row) bool { return slices.Contains(failed, x.cell()) })
	return &rest
}

// cells returns the cells that have wanted rows, in order of first appearance, with the contenders of each case
// adjacent.
func (r *rows) cells(want func(row) bool) []cell {
	var out []cell
	for _, x := range r.all {
		if c := x.cell(); want(x) && !slices.Contains(out, c) {
			out = append(out, c)
		}
	}
	slices.SortStableFunc(out, func(a, b cell) int { return r.firstOf(a) - r.firstOf(b) })
	return out
}

// firstOf returns the index of the first row of a case, for any contender.
func (r *rows) firstOf(c cell) int {
	return slices.IndexFunc(r.all, func(x row) bool { return x.cell().with("") == c.with("") })
}
