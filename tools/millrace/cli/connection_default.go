package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/net/textfile"
)

func connectionUseCommand() *cobra.Command {
	var none bool
	cmd := &cobra.Command{
		Use:   "use NAME",
		Short: "Make a saved profile the default of all commands",
		Long: "Make a saved profile the default of all commands. --profile and " + profileVariable + " override it. It does not apply if\n" +
			"--brokers or " + brokersVariable + " names a broker that it lacks, so its password is not sent to another cluster.",
		Example:           "  millrace connection use prod\n  millrace connection use --none",
		Args:              arguments(0, 1),
		ValidArgsFunction: completeProfiles,
	}
	cmd.Flags().BoolVar(&none, "none", false, "have no default, and so connect to this machine's node or to "+defaultBrokers)
	return offline(cmd, func(s *session, args []string) error {
		if none == (len(args) == 1) {
			return errors.New("name one saved profile, or give --none")
		}
		if none {
			if err := setDefaultProfile(""); err != nil {
				return err
			}
			return s.showLine(nil, "There is no default profile now.")
		}
		return useProfile(s, args[0])
	})
}

func useProfile(s *session, name string) error {
	if !slices.Contains(profileNames(), name) {
		return unknown("profile", name, profileNames(), "save one with `millrace connection save NAME`")
	}
	c, err := loadProfile(name)
	if err == nil {
		err = setDefaultProfile(name)
	}
	if err != nil {
		return err
	}
	for _, variable := range []string{profileVariable, brokersVariable} {
		if os.Getenv(variable) != "" {
			s.notef("%s is set in this shell, and overrides the default.", variable)
		}
	}
	return s.showLine(c.listed(name), "Commands now use profile %s, at %s.", name, strings.Join(c.brokers, ","))
}

// defaultFile, in the directory of profiles, holds the name of the default one.
const defaultFile = "default"

// defaultProfile returns "" if there is no default.
func defaultProfile() string {
	dir, err := profileDir()
	if err != nil {
		return ""
	}
	name, _ := textfile.Read(filepath.Join(dir, defaultFile))
	return strings.TrimSpace(name)
}

// setDefaultProfile removes the default if name is empty.
func setDefaultProfile(name string) error {
	dir, err := profileDir()
	if err != nil {
		return err
	}
	path := filepath.Join(dir, defaultFile)
	if name != "" {
		return os.WriteFile(path, []byte(name+"\n"), secretFile)
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// loadDefaultProfile returns an empty connection if there is no default, or if it lacks one of the brokers that the user has named.
func loadDefaultProfile(named []string) (connection, error) {
	name := defaultProfile()
	if name == "" {
		return connection{}, nil
	}
	c, err := loadProfile(name)
	if slices.ContainsFunc(named, func(broker string) bool { return !slices.Contains(c.brokers, broker) }) {
		return connection{}, nil
	}
	if err != nil {
		return c, fmt.Errorf("the default profile cannot be used (%w); choose another with `millrace connection use`", err)
	}
	c.defaultName = name
	return c, nil
}
