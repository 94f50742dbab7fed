package main

import (
	"bufio"
	"errors"

	"millrace/tools/millrace/inspect"

	"github.com/spf13/cobra"
)

func dumpCommand() *cobra.Command {
	var records bool
	cmd := &cobra.Command{
		Use:   "dump PATH...",
		Short: "Print the files of a log dir",
		Long: "Print .log, .index, .timeindex, .txnindex and .snapshot files, checkpoints, meta.properties and\n" +
			"partition.metadata. For a directory, print all files in it. No file is modified.",
		Example: "  millrace dump --records data/events-0/00000000000000000000.log\n  millrace dump data/__cluster_metadata-0",
		Args:    requirePaths,
		RunE: func(cmd *cobra.Command, args []string) error {
			w := bufio.NewWriter(cmd.OutOrStdout())
			defer w.Flush()
			for _, path := range args {
				warnIfUnclean(cmd.ErrOrStderr(), path)
				if err := inspect.Dump(w, path, records); err != nil {
					return err
				}
			}
			return w.Flush()
		},
	}
	cmd.Flags().BoolVar(&records, "records", false, "print every record; records of internal topics are decoded")
	return cmd
}

// requirePaths checks the arguments of dump and verify.
func requirePaths(_ *cobra.Command, args []string) error {
	if len(args) == 0 {
		return errors.New("missing PATH: give a file, a partition directory or a log dir")
	}
	return nil
}
