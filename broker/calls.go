package broker

import (
	"context"
	"errors"
	"net"
	"time"

	"millrace/broker/dispatch"
	"millrace/broker/meta"
	"millrace/net/call"
	"millrace/net/peer"
	"millrace/replication/election"
)

// callTimeout bounds a call to another broker. It leaves a producer whose batch waits for the call enough of its
// request.timeout.ms to be told to retry.
const callTimeout = 10 * time.Second

var (
	errFenced      = errors.New("the controller has fenced the broker")
	errUnreachable = errors.New("the broker does not answer probes")
)

// prepareCalls creates both ends of the calls between brokers. They serve the rows of d that are marked BetweenBrokers.
func (b *Broker) prepareCalls(d *dispatch.Dispatcher) {
	b.callServer = call.NewServer(d.CallHandler, b.log)
	window := b.memory.CallWindow(b.otherBrokers)
	b.callServer.Window = window
	b.calls = call.NewClient(call.ClientOptions{
		NodeID: b.config.NodeID, Dial: b.dialForCalls, Local: d.CallHandler, Timeout: callTimeout, Logger: b.log, Window: window,
	})
}

func (b *Broker) dialForCalls(ctx context.Context, broker int32) (net.Conn, error) {
	c, err := b.client.DialBroker(ctx, broker, peer.Call)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// disconnectFenced fails the calls to brokers that were fenced between prev and next. Their partitions have new
// leaders, so the callers should not wait for the time limit.
func (b *Broker) disconnectFenced(prev, next *meta.Image) {
	for _, was := range prev.Brokers {
		if now, ok := next.Broker(was.ID); was.Status != election.Fenced && (!ok || now.Status == election.Fenced) {
			b.calls.Disconnect(was.ID, errFenced)
		}
	}
}
