package main

import (
	"errors"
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

// run executes a command line and returns the exit status: 0 on success, the value of an exitStatus error, or 1 for any
// other error.
func run(args []string) int {
	root := rootCommand()
	root.SetArgs(args)
	err := root.Execute()
	var status exitStatus
	switch {
	case err == nil:
		return 0
	case errors.As(err, &status):
		return int(status)
	}
	cli.PrintError(os.Stderr, err)
	return 1
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "millrace",
		Short:         "A log broker that speaks Kafka's protocol",
		Version:       versionLine(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	cli.ExplainMistakes(root)
	root.SetVersionTemplate("{{.Version}}\n")
	root.AddCommand(serveCommand(), readyCommand(), localClusterCommand(), recoverQuorumCommand(), dumpCommand(), verifyCommand(), versionCommand())
	root.AddCommand(doctorCommand())
	root.AddCommand(manualCommand())
	root.AddCommand(cli.Commands()...)
	return root
}

type exitStatus = cli.ExitStatus
