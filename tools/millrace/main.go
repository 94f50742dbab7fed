package main

import (
	"os"

	"millrace/tools/millrace/cli"

	"github.com/spf13/cobra"
)

func main() {
	if imitates(os.Args[0]) {
		os.Exit(imitate(os.Args))
	}
	if len(os.Args) > 1 && imitates(os.Args[1]) { // a container's command follows the image's entry point
		os.Exit(imitate(os.Args[1:]))
	}
	os.Exit(run(os.Args[1:]))
}

// run executes a command line and returns the exit status.
func run(args []string) int {
	root := rootCommand()
	root.SetArgs(args)
	return cli.Execute(root)
}

func rootCommand() *cobra.Command {
	root := cli.Root("A log broker that speaks Kafka's protocol", versionLine())
	root.AddCommand(serveCommand(), readyCommand(), localClusterCommand(), recoverQuorumCommand(), dumpCommand(), verifyCommand(), versionCommand())
	root.AddCommand(doctorCommand())
	root.AddCommand(manualCommand())
	cli.SetNodeFinder(root, findOwnNode)
	return root
}

type exitStatus = cli.ExitStatus
