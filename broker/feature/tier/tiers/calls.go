package tiers

import (
	"fmt"

	"millrace/broker/base/extension"
)

// The requests of clients.
var (
	StatusCall  = extension.Call[Query, Status]{Type: 125, Needs: extension.DescribeCluster}
	TopicCall   = extension.Call[Query, Topic]{Type: 126, Needs: extension.DescribeTopic}
	CommandCall = extension.Call[Command, Outcome]{
		Type: 127, Needs: extension.AlterCluster, AuditedAs: "AlterBackups", Audit: auditCommand,
	}
)

func auditCommand(x extension.Exchange[Command, Outcome]) *extension.Change {
	c := x.Query
	dryRun := c.DryRun && (c.Verb == Restore || c.Verb == Delete)
	if x.HasQuery && (dryRun || c.Verb == List || c.Verb == Verify) {
		return nil
	}
	detail := fmt.Sprintf("verb=%.20q number=%d topic=%.249q as=%.249q", c.Verb, c.Number, c.Topic, c.As)
	return &extension.Change{Type: "BACKUP", Name: fmt.Sprintf("%.100s", c.Cluster), Detail: detail, Code: x.Code}
}
