package broker

import (
	"context"
	"fmt"
	"time"

	"millrace/broker/api/data"
	"millrace/broker/base/preflight"
	"millrace/broker/meta"
	"millrace/broker/security/audit"
	"millrace/broker/security/auth"
	"millrace/segment/batch"
)

// auditCloseTimeout bounds the wait for the last audit events at shutdown.
const auditCloseTimeout = 3 * time.Second

// startAuthorization creates the audit log and the authorizer. Both stay nil if neither auditing nor authorization is
// configured. It must run before any listener opens. The authorizer allows only super users until joinQuorum has brought
// the metadata up to date.
func (b *Broker) startAuthorization(ctx context.Context) error {
	c := b.config.Audit
	if c.File == "" && !c.Topic && !b.config.Authorization.Enabled {
		return nil
	}
	// A dry run of the start (Check in check.go) must write nothing, so it only examines the audit file.
	if b.checkOnly {
		return preflight.CheckAuditFile(c.File)
	}
	b.audit = audit.New(b.config.NodeID, b.config.Table(), b.extensions, b.log, b.auditToLog)
	b.authorizer = auth.New(b.config.Authorization, b.audit)
	// The events go to the audit file, to the audit topic, or else to the server log. Only a broker can write to the topic.
	switch {
	case c.File != "":
		// Write an empty list of events, to find out now whether the file can be opened.
		if err := audit.File(c.File).Write(ctx, nil); err != nil {
			return fmt.Errorf("audit.log.file: %w", err)
		}
		b.audit.Start(audit.File(c.File))
	case c.Topic && b.config.Cluster.IsBroker:
		// The events are queued until startAuditTopic runs.
	default:
		b.audit.Start(b.auditToLog)
	}
	return nil
}

// loadACLs puts the ACLs into effect. The metadata must be up to date.
func (b *Broker) loadACLs() {
	b.authorizer.Load(b.meta)
	if n := b.meta.Image().ACLs().Len(); n > 0 && !b.authorizer.Enabled() {
		b.log.Warn("the cluster has ACLs, but this node does not enforce them; set authorizer.class.name", "acls", n)
	}
}

// closeAudit writes the queued audit events and closes the audit log.
func (b *Broker) closeAudit() {
	ctx, cancel := context.WithTimeout(context.Background(), auditCloseTimeout)
	defer cancel()
	b.audit.Close(ctx)
}

// startAuditTopic starts to write the audit log if its destination is the audit topic. Until then the events are queued.
func (b *Broker) startAuditTopic() {
	if !b.config.Audit.Topic {
		return
	}
	const partitions, partition = 1, 0 // the topic has one partition, which gets all events
	produce := func(ctx context.Context, t *meta.Topic, events batch.Batch) error {
		return data.ProduceTo(ctx, b.calls.Call, t, partition, events)
	}
	create := func() error {
		_, err := b.forwarder.EnsureInternal(meta.AuditLog, partitions, b.config.Audit.TopicOverrides())
		return err
	}
	b.audit.Start(audit.Topic{Image: b.meta.Image, Produce: produce, NowMs: b.clock.NowMs, Create: create})
}
