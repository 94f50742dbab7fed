package main

import (
	"os"
	"path/filepath"
	"strings"
)

// stateDir returns the directory for broker.Options.StateDir: that of systemd's StateDirectory, or else the one of the
// XDG Base Directory Specification. It returns "" if the user has no home directory.
func stateDir() string {
	first, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	if first != "" {
		return first
	}
	base := os.Getenv("XDG_STATE_HOME")
	if filepath.IsAbs(base) {
		return filepath.Join(base, "millrace")
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, ".local", "state", "millrace")
}
