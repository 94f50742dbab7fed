package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"millrace/bench/load/launch"
	"millrace/bench/program"
)

func main() {
	program.Main("bench", parseOptions, func(ctx context.Context, o *options) error { return o.run(ctx, os.Stdout) })
}

// run runs the suite and prints its tables and verdicts. After an error it still prints the rows measured so far.
func (o *options) run(ctx context.Context, w io.Writer) error {
	if o.from != "" {
		rows, err := readRows(o.from)
		if err != nil {
			return err
		}
		return o.report(w, rows, nil)
	}
	if _, err := os.Stat(launch.Script); err != nil {
		return fmt.Errorf("must be run from the root of the checkout: %w", err)
	}
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	if err := o.buildClients(ctx); err != nil {
		return err
	}
	rows, err := newRows(o.results, o.name)
	if err != nil {
		return err
	}
	defer rows.file.Close()
	b := &bench{o: o, rows: rows}
	defer func() {
		for _, p := range b.peers {
			if err := p.stop(); err != nil {
				fmt.Fprintln(os.Stderr, "bench:", err)
			}
		}
	}()
	rows.machine = describeMachine(o.dir)
	err = b.run(ctx)
	fmt.Fprintf(w, "\n%s; raw rows in %s\n\n", rows.machine, rows.file.Name())
	return o.report(w, rows, err)
}

// report prints the tables and verdicts. It returns err, which is the error of measuring, unless that is nil.
func (o *options) report(w io.Writer, rows *rows, err error) error {
	o.print(w, rows)
	rows.printNotes(w)
	rows.printDisturbed(w)
	if !o.sideBySide() {
		w = io.Discard // the tables have the verdicts
	}
	missed := printVerdicts(w, judge(o.suite, rows))
	if d, ok := o.suite.(drawer); ok && err == nil {
		err = d.draw(rows)
	}
	if err == nil && missed > 0 && o.strict {
		err = fmt.Errorf("missed %d targets", missed)
	}
	return err
}
