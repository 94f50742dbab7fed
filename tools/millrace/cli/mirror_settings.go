package cli

import (
	"errors"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
)

const sourceConfigHelp = "If the source needs TLS or a login, write them in a Kafka client's properties file, and put that file on EVERY broker of\n" +
	"this cluster at the same path. --source-config sends only the path, made absolute. Its name must end in .properties."

// mirrorFlags holds the flags that set a mirror's settings.
type mirrorFlags struct {
	cmd   *cobra.Command
	given mirrors.Settings
}

// addMirrorSourceFlags adds the flags that say how to reach the source.
func addMirrorSourceFlags(cmd *cobra.Command) *mirrorFlags {
	f := &mirrorFlags{cmd: cmd}
	cmd.Flags().StringSliceVar(&f.given.Source, "source", nil, "some brokers of the cluster to copy, as `HOST:PORT,...`")
	cmd.Flags().StringVar(&f.given.ConfigFile, "source-config", "", "the properties `FILE` with the source's TLS and SASL settings; every broker reads it at this path")
	cmd.Flags().Var((*size)(&f.given.ThrottleBytes), "throttle", "the most that all brokers together copy in a second, or 0 for no limit")
	return f
}

// addMirrorFlags adds the flags of all settings.
func addMirrorFlags(cmd *cobra.Command) *mirrorFlags {
	f, flags := addMirrorSourceFlags(cmd), cmd.Flags()
	flags.StringSliceVar(&f.given.Topics.Include, "topics", nil, "copy only the topics that match `PATTERN,...`, in which * stands for any text")
	flags.StringSliceVar(&f.given.Topics.Exclude, "exclude-topics", nil, "leave out the topics that match `PATTERN,...`")
	flags.StringSliceVar(&f.given.Groups.Include, "groups", nil, "copy the offsets of only the groups that match `PATTERN,...`")
	flags.StringSliceVar(&f.given.Groups.Exclude, "exclude-groups", nil, "leave out the groups that match `PATTERN,...`")
	flags.BoolVar(&f.given.NoACLs, "no-acls", false, "do not copy ACLs")
	flags.BoolVar(&f.given.NoQuotas, "no-quotas", false, "do not copy quotas")
	flags.BoolVar(&f.given.SkipDeleted, "skip-deleted", false, "do not stop a partition when the source deletes records before they are copied")
	return f
}

// noValue removes a setting that cannot be given as an empty flag.
const noValue = "none"

// apply changes the settings whose flags are given, and reports whether there are any.
func (f *mirrorFlags) apply(s *mirrors.Settings) (given bool, err error) {
	patterns := func(list []string) []string {
		if slices.Equal(list, []string{noValue}) {
			return nil
		}
		return list
	}
	for flag, set := range map[string]func(){
		"source":         func() { s.Source = f.given.Source },
		"source-config":  func() { s.ConfigFile, err = sourceConfigPath(f.given.ConfigFile) },
		"throttle":       func() { s.ThrottleBytes = f.given.ThrottleBytes },
		"topics":         func() { s.Topics.Include = f.given.Topics.Include },
		"exclude-topics": func() { s.Topics.Exclude = patterns(f.given.Topics.Exclude) },
		"groups":         func() { s.Groups.Include = f.given.Groups.Include },
		"exclude-groups": func() { s.Groups.Exclude = patterns(f.given.Groups.Exclude) },
		"no-acls":        func() { s.NoACLs = f.given.NoACLs },
		"no-quotas":      func() { s.NoQuotas = f.given.NoQuotas },
		"skip-deleted":   func() { s.SkipDeleted = f.given.SkipDeleted },
	} {
		if f.cmd.Flags().Changed(flag) {
			set()
			given = true
		}
	}
	return given, err
}

func sourceConfigPath(file string) (string, error) {
	if file == noValue {
		return "", nil
	}
	return filepath.Abs(file)
}

// settings returns those of a new mirror.
func (f *mirrorFlags) settings() (s mirrors.Settings, err error) {
	if len(f.given.Source) == 0 {
		return s, errors.New("the address of the other cluster is missing; give --source HOST:PORT")
	}
	_, err = f.apply(&s)
	return s, err
}
