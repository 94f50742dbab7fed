package rig

import (
	"os"
	"path/filepath"
)

// ClientsDir returns the directory that tools/test/clients/install.sh installs into.
func ClientsDir() (string, error) {
	if cache := os.Getenv("MILLRACE_CACHE"); cache != "" {
		return filepath.Join(cache, "clients"), nil
	}
	user, err := os.UserCacheDir()
	return filepath.Join(user, "millrace", "clients"), err
}
