package broker

import (
	"context"
	"errors"

	"millrace/broker/base/preflight"
	"millrace/broker/meta"
	"millrace/broker/node/logdirs"
)

// Check runs the steps of Start that only read, and records the findings in r. It writes and locks nothing, and contacts
// no other node, so it is safe beside a running one. It replaces o.Logger.
func Check(ctx context.Context, o Options, r *preflight.Report) {
	cfg := o.Config
	o.Logger = r.Logger()
	b := newBroker(&o)
	b.checkOnly = true
	defer b.stop()
	r.MustChange(errors.Join(cfg.NearMisses...))
	r.MustChange(meta.CheckLevelOfDirs(cfg.LogDirs))
	r.MustChange(b.member.CheckFiles(true))
	r.MustChange(b.startSecurity(ctx))
	if b.servesHTTP() {
		_, err := b.tls.AddHTTP(b.config)
		r.MustChange(err)
	}
	r.MustChange(b.member.ReadAdmission())
	b.config = b.member.Config()
	r.MustChange(b.member.PredictFounding())
	r.MustChange(b.member.CheckAdvertisedHost(ctx))
	listeners := preflight.Listeners{Config: b.config, TLS: b.tls.Of, Authenticator: b.logins.Authenticator}
	for _, f := range b.features {
		f.check(ctx, r)
		for _, p := range f.ports() {
			listeners.HTTPPorts = append(listeners.HTTPPorts, preflight.HTTPPort{Key: p.Key, Address: p.Addr, Description: p.Description})
		}
	}
	inUse := logdirs.Check(b.config, r)
	listeners.Check(r, inUse)
	r.Works("cache: %s", b.memory.DescribeCache())
	for _, w := range b.memory.Warnings(b.config) {
		r.Logger().Warn(w)
	}
	if err := meta.NewImage(b.config, "").CheckBatchSizes(); err != nil {
		r.Logger().Warn(err.Error())
	}
}
