package tier

import (
	"slices"

	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
)

// loggedKeys is what the log has last said about the keys.
type loggedKeys struct {
	ids     []string
	cluster format.KeyID
	exposed bool
}

// logKeys logs how the key file and the cluster's key differ from last, and updates last.
func (s *Service) logKeys(last *loggedKeys) {
	now := loggedKeys{s.bucket.Keys.IDs(), state.OwnerOf(s.opts.Image()).Key, s.bucket.Keys.Exposed()}
	if !slices.Equal(now.ids, last.ids) {
		s.opts.Logger.Info("loaded the keys of remote storage", "file", s.opts.Config.KeyFile, "ids", now.ids)
	}
	if now.cluster != last.cluster && last.cluster != "" {
		s.opts.Logger.Info("the cluster has changed its key for remote storage", "old", last.cluster, "new", now.cluster)
	}
	if now.exposed && !last.exposed {
		s.opts.Logger.Warn("every user of this machine can read remote.storage.key.file", "file", s.opts.Config.KeyFile)
	}
	*last = now
}
