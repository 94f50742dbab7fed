package cli

import "github.com/spf13/cobra"

func clientCommand() *cobra.Command {
	return parent("client", "List and close the connections of clients",
		"  millrace client list\n  millrace client list --summary",
		clientListCommand(),
		clientCloseCommand(),
	)
}
