package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"millrace/broker"
	"millrace/broker/base/config"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/tools/millrace/cli"
	"millrace/tools/millrace/doctor"
	"millrace/tools/millrace/environment"

	"github.com/spf13/cobra"
)

// serviceConfigFile is the configuration that the systemd unit uses.
const serviceConfigFile = "/etc/millrace/millrace.properties"

func doctorCommand() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "doctor [DIR...]",
		Short: "Check this machine's settings and disks, and print the fixes",
		Long: "Check limits, sysctls, io_uring, huge pages and the clock. For each log dir, check the file system, free space\n" +
			"and read-ahead, and measure flush latency for about a second. Nothing is changed, and the broker may be running.\n\n" +
			"Without DIR, the log dirs are those of --config, or of " + serviceConfigFile + ", or else ./data.\n\n" +
			"With --cluster, check a running cluster's remote store instead. Every broker writes, reads, lists and deletes an object,\n" +
			"and the age of the newest backup is judged.\n\n" +
			"The exit status is 1 if there is a problem that can lose data or prevent the start. Warnings do not change it.",
		Example: "  sudo millrace doctor\n  millrace doctor /srv/disk1 /srv/disk2\n  millrace doctor --cluster",
		RunE: func(cmd *cobra.Command, dirs []string) (err error) {
			hasStore := false
			if len(dirs) == 0 {
				cfg, err := nodeConfig(file)
				if err != nil {
					return err
				}
				dirs, hasStore = cfg.LogDirs, tierconfig.StoreOf(cfg).URL != ""
			}
			findings := doctor.Run(cmd.Context(), doctor.Options{LogDirs: dirs, Measure: true})
			if asJSON, _ := cmd.Flags().GetBool("json"); asJSON {
				err = json.NewEncoder(cmd.OutOrStdout()).Encode(findings)
			} else {
				doctor.Write(cmd.OutOrStdout(), findings)
			}
			if hasStore {
				cmd.PrintErrln("To test the remote store too, run `millrace doctor --cluster` while the cluster runs.")
			}
			if err == nil && doctor.Count(findings, doctor.Problem) > 0 {
				return exitStatus(1)
			}
			return err
		},
	}
	cmd.Flags().StringVarP(&file, "config", "c", "", "check the log dirs that `FILE` configures")
	return cli.WithStoreCheck(cmd)
}

// nodeConfig reads a config file. Without one, it returns the config of the service, or of --dev.
func nodeConfig(file string) (*config.Broker, error) {
	if _, err := os.Stat(serviceConfigFile); file == "" && !errors.Is(err, fs.ErrNotExist) {
		file = serviceConfigFile
	}
	props, err := (&settings{file: file, dev: file == "" && os.Getenv(environment.ImageVariable) == ""}).properties(os.Environ())
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w; use sudo, or name the log dirs: millrace doctor DIR", err)
	}
	if err != nil {
		return nil, err
	}
	cfg, _, err := broker.Configs().Load(props)
	return cfg, err
}
