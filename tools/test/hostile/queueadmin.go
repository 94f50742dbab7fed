package hostile

import (
	"context"
	"fmt"
	"io"
	"strings"
)

// managedQueue is a queue whose topic lists as many groups as fit, each of which a description has to look up. The tenant
// lacks the right to give it dead letters, so a creation is refused only after all of it has been validated.
const managedQueue = tenant + "-queue"

func managedQueueConfigs() map[string]*string {
	groups := []byte(managedQueue)
	for i := 0; len(groups) < 32_000; i++ {
		groups = fmt.Appendf(groups, ",%s%d", tenant, i)
	}
	return map[string]*string{"retention.consumed.groups": new(string(groups))}
}

// queueAdminAttacks calls the routes that manage queues with bodies that are valid, and so get past the parser.
func queueAdminAttacks() (attacks []attack) {
	filter := fmt.Sprintf(`{"filter": %q, "accept_loss": true}`, costlyFilter)
	for _, r := range []struct{ method, path, body string }{
		{"PUT", "/v1/queues/" + managedQueue + "-new", filter},
		{"GET", "/v1/queues/" + managedQueue, ""},
		{"GET", "/queues/" + managedQueue, ""},
		{"PATCH", "/v1/queues/" + managedQueue, filter},
		{"POST", "/v1/queues/" + managedQueue + "/purge", "{}"},
		{"PATCH", "/v1/groups/" + managedQueue + "/configs", fmt.Sprintf(`{"configs": {"share.filter": %q}, "accept_loss": true}`, costlyFilter)},
	} {
		attacks = append(attacks, attack{name: "managing queues: " + r.method + " " + r.path, prepare: func() func(context.Context, *cluster, int, string) {
			return func(ctx context.Context, c *cluster, node int, user string) {
				for sends := 0; sends < maxSends && ctx.Err() == nil; sends++ {
					_ = call(ctx, c.Nodes[node].HTTP, user, route{method: r.method, path: r.path}, strings.NewReader(r.body), io.Discard)
				}
			}
		}})
	}
	return attacks
}
