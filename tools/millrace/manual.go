package main

import (
	"os"
	"path/filepath"

	"millrace/tools/millrace/reference"
	"millrace/tools/release"

	"github.com/spf13/cobra"
)

// manualCommand is part of the program so that `sudo make install` needs no Go.
func manualCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "manual DIR",
		Short:  "Write the man pages to DIR/man1 and DIR/man5",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			for name, page := range reference.ManPages(cmd.Root(), release.Version()) {
				path := filepath.Join(args[0], name)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					return err
				}
				if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
					return err
				}
			}
			return nil
		},
	}
}
