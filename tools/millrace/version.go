package main

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"millrace/tools/release"
)

// versionLine describes the build in one line.
func versionLine() string {
	return fmt.Sprintf("millrace %s, %s %s/%s, engines: %s", release.Version(), runtime.Version(), runtime.GOOS, runtime.GOARCH, engines)
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version, the Go release and the I/O engines of this build",
		Args:  cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprintln(cmd.OutOrStdout(), versionLine())
		},
	}
}
