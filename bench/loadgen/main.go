package main

import (
	"context"
	"encoding/json"
	"io"
	"os"

	"millrace/bench/load"
	"millrace/bench/load/measure"
	"millrace/bench/program"
)

func main() {
	measure.SpareCollector()
	program.Main("loadgen", parseOptions, func(ctx context.Context, o *load.Options) error { return printPhases(ctx, o, os.Stdout) })
}

func printPhases(ctx context.Context, o *load.Options, w io.Writer) error {
	return o.Run(ctx, func(r load.Result) error { return json.NewEncoder(w).Encode(r.Phase) })
}
