package broker

import (
	"context"
	"errors"
	"slices"

	"millrace/broker/meta"
	"millrace/broker/node/membership"
)

// RecoverQuorum makes a stopped node the only voter of its cluster, after a majority of the voters has been lost for good.
// It returns a description of the node's metadata log, and changes the voters only if commit is set; otherwise the call is
// a dry run. It fails if a node of the cluster is running. See meta.Recover.
func RecoverQuorum(ctx context.Context, o Options, commit bool) (s membership.Survivor, err error) {
	if !o.Config.Cluster.IsController {
		return s, errors.New("the node cannot be a voter, because process.roles lacks controller; add that role")
	}
	if !slices.ContainsFunc(o.Config.LogDirs, meta.HasLog) {
		return s, errors.New("the log dirs hold no metadata log; use the same configuration as for millrace serve")
	}
	if err := meta.CheckLevelOfDirs(o.Config.LogDirs); err != nil {
		return s, err
	}
	// Take the first steps of Start, up to the point at which the log dirs are locked and the metadata log is found.
	b := newBroker(&o)
	defer func() { err = errors.Join(err, b.close(ctx)) }()
	if err := b.startSecurity(ctx); err != nil {
		return s, err
	}
	if err := b.resolveMembership(ctx); err != nil {
		return s, err
	}
	if err := b.openDirs(ctx, o); err != nil {
		return s, err
	}
	if err := b.dirs.FindMetadata(); err != nil {
		return s, err
	}
	return b.member.Recover(ctx, b.metaOptions(o), commit)
}
