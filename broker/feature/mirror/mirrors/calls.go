package mirrors

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/extension"
)

// The requests of clients.
var (
	StatusCall  = extension.Call[Query, []Mirror]{Type: 122, Needs: extension.DescribeCluster}
	CommandCall = extension.Call[Command, Outcome]{Type: 123, Needs: extension.AlterCluster, AuditedAs: "AlterMirror", Audit: auditCommand}
)

func auditCommand(x extension.Exchange[Command, Outcome]) *extension.Change {
	c := x.Query
	if x.HasQuery && c.DryRun && c.Settings.ConfigFile == "" { // even a dry run uses credentials
		return nil
	}
	if x.HasAnswer && len(x.Answer.Obstacles) > 0 {
		x.Code = kerr.OperationNotAttempted.Code
	}
	detail := fmt.Sprintf("verb=%.20q source=%.200q topics=%d dry_run=%t",
		c.Verb, strings.Join(c.Settings.Source, ","), len(x.Answer.Topics), c.DryRun)
	return &extension.Change{Type: "MIRROR", Name: fmt.Sprintf("%.100s", x.Name), Detail: detail, Code: x.Code}
}

// JoinNames joins the first names for a message, and counts the others.
func JoinNames(names []string, most int) string {
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
