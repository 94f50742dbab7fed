package hostile

import (
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker"
	"millrace/tools/test/rig"
)

func controllerListener(ctx context.Context, c *cluster, node int, user string) (net.Conn, error) {
	return logIn(ctx, hostileHost, c.Nodes[node].Controller, user)
}

// controllerAttacks returns the attacks of an admin client on the controller listener, which the nodes need for their quorum.
func controllerAttacks(data *tenantData) []attack {
	const prefix = "controller listener: "
	after := func(input []byte) target {
		return func(ctx context.Context, c *cluster, node int, _ string) (net.Conn, error) {
			conn, err := dial(ctx, hostileHost, c.Nodes[node].Controller)
			if err == nil {
				_, err = conn.Write(input)
			}
			return conn, err
		}
	}
	versions := frameOf(&kmsg.ApiVersionsRequest{}, 0)
	padded := func(bytes int) func() []byte {
		return func() []byte { return frameOf(data.request(kmsg.DescribeConfigs.Int16(), shape{}), bytes) }
	}
	return append(apiAttacks(data, controllerListener, prefix, broker.ControllerAPIs()),
		idling(prefix+"idle before the first byte", after(nil)),
		idling(prefix+"idle in the first request", after(versions[:5])),
		idling(prefix+"idle before the login", after(versions)),
		idling(prefix+"idle after the login", controllerListener),
		sendingTo(controllerListener, prefix+"an unfinished request of 1 MiB", unfinished, padded(1<<20)),
		sendingTo(controllerListener, prefix+"an unfinished large request", unfinished, padded(largeFrame-1024)),
		sendingTo(after(nil), prefix+"never read before the login", neverRead, func() []byte { return versions }),
		sendingTo(controllerListener, prefix+"large responses that are never read", neverRead, func() []byte {
			return frameOf(data.request(kmsg.DescribeConfigs.Int16(), shape{list: "Resources", items: 100, topic: wideTopic}), 0)
		}),
	)
}

// askController makes one request of the quiet user on a new connection.
func askController(ctx context.Context, c *cluster, node int) error {
	conn, err := logIn(ctx, quietHost, c.Nodes[node].Controller, quiet)
	if err != nil {
		return err
	}
	return rig.RoundTrip(conn, &kmsg.DescribeACLsRequest{Version: 1, ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1},
		&kmsg.DescribeACLsResponse{Version: 1})
}
