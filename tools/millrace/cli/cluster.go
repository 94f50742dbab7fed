package cli

import "github.com/spf13/cobra"

func clusterCommand() *cobra.Command {
	return parent("cluster", "Check, repair, grow and shrink the cluster",
		"  millrace cluster status",
		clusterStatusCommand(),
		clusterCanStopCommand(),
		clusterVoterCommand(),
		clusterBalanceCommand(),
		clusterDrainCommand(),
		clusterMaintenanceCommand(),
		clusterReplaceCommand(),
		clusterElectCommand(),
		clusterMoveCommand(),
		clusterMovesCommand(),
		clusterUpgradeCommand(),
		clusterSelfTestCommand(),
		clusterLogLevelCommand(),
	)
}
