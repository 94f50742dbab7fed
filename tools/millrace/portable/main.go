// Command portable is the program millrace for macOS and Windows. It has the verbs that talk to a cluster, and no broker.
package main

import (
	"fmt"
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"millrace/tools/millrace/cli"
	"millrace/tools/release"
)

func main() {
	os.Exit(cli.Execute(rootCommand()))
}

func rootCommand() *cobra.Command {
	root := cli.Root("The client commands of Millrace, a log broker that speaks Kafka's protocol",
		fmt.Sprintf("millrace %s, %s %s/%s, client commands only", release.Version(), runtime.Version(), runtime.GOOS, runtime.GOARCH))
	root.AddCommand(&cobra.Command{
		Use:   "version",
		Short: "Print the version and the Go release of this build",
		Args:  cobra.NoArgs,
		Run:   func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), root.Version) },
	})
	root.AddCommand(linuxCommands()...)
	return root
}
