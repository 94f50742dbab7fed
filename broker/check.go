package broker

import (
	"context"
	"errors"

	"millrace/broker/base/preflight"
	"millrace/broker/meta"
	"millrace/broker/node/logdirs"
)

// Check finds the problems that a start with the options o would meet, and records them in r. It runs the steps of Start
// that only read. It writes and locks nothing, and contacts no other node, so it is safe beside a running node. It ignores
// o.Logger, and turns the logged warnings and errors into findings in r.
func Check(ctx context.Context, o Options, r *preflight.Report) {
	cfg := o.Config
	o.Logger = r.Logger()
	b := newBroker(&o)
	b.checkOnly = true
	defer b.cancelRunning()
	// Check the config, the files of earlier runs and the security settings. r.MustChange records a non-nil error as
	// something that the operator must change, and the check goes on. NearMisses are config keys that are probably misspelled.
	r.MustChange(errors.Join(cfg.NearMisses...))
	r.MustChange(meta.CheckLevelOfDirs(cfg.LogDirs)) // fails if the format of the stored metadata is too old
	r.MustChange(b.member.CheckFiles(true /* readOnly */))
	r.MustChange(b.startSecurity(ctx))
	if b.servesHTTP() {
		_, err := b.tls.AddHTTP(b.config)
		r.MustChange(err)
	}
	// Check the membership. If the node has joined a cluster before, ReadAdmission completes its config from what it stored
	// then. PredictFounding fails if Start would refuse log dirs that have no metadata log.
	r.MustChange(b.member.ReadAdmission())
	b.config = b.member.Config()
	r.MustChange(b.member.PredictFounding())
	r.MustChange(b.member.CheckAdvertisedHost(ctx))
	// Check the features, the log dirs and the listeners, which include the features' HTTP ports.
	listeners := preflight.Listeners{Config: b.config, TLS: b.tls.Of, Authenticator: b.logins.Authenticator}
	for _, f := range b.features {
		f.check(ctx, r)
		for _, p := range f.ports() {
			listeners.HTTPPorts = append(listeners.HTTPPorts, preflight.HTTPPort{Key: p.Key, Address: p.Addr, Description: p.Description})
		}
	}
	inUse := logdirs.Check(b.config, r) // whether a running node has locked a log dir
	listeners.Check(r, inUse)
	// Check that the memory suffices for the config. r.Works records a finding that needs no action.
	r.Works("cache: %s", b.memory.DescribeCache())
	for _, w := range b.memory.Warnings(b.config) {
		r.Logger().Warn(w)
	}
	if err := meta.NewImage(b.config, "").CheckBatchSizes(); err != nil {
		r.Logger().Warn(err.Error())
	}
}
