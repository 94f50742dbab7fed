package cluster

import (
	"context"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/peer"
	"millrace/net/wire"
)

// maxAnswerBytes is far above the description of the log dirs of a broker with the most partitions allowed.
const maxAnswerBytes = 256 << 20

// AskBroker sends one Kafka request to a broker's inter-broker listener, on a connection of its own. The request must
// have a flexible version that the broker supports.
func (c *Client) AskBroker(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	var resp kmsg.Response
	conn, err := c.ReachBroker(ctx, broker, peer.Ask)
	if err == nil {
		resp, err = exchange(ctx, conn, req)
	}
	if err != nil {
		return nil, fmt.Errorf("send %s to broker %d: %w", kmsg.NameForKey(req.Key()), broker, err)
	}
	return resp, nil
}

// exchange sends req, reads the response and closes conn.
func exchange(ctx context.Context, conn net.Conn, req kmsg.Request) (kmsg.Response, error) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("millrace-controller"))
	if _, err := conn.Write(formatter.AppendRequest(nil, req, 0)); err != nil {
		return nil, err
	}
	const headerBytes = 5 // correlation ID(4) no tagged fields(1)
	frame, err := peer.ReadFrame(conn, nil, headerBytes+maxAnswerBytes)
	if err != nil {
		return nil, err
	}
	if len(frame) < headerBytes {
		return nil, fmt.Errorf("the response has the invalid size %d", len(frame))
	}
	resp := req.ResponseKind()
	return resp, wire.Guard(func() error { return resp.ReadFrom(frame[headerBytes:]) })
}
