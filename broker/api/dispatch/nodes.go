package dispatch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/call"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/net/wire"
)

// CallHandler implements call.Handlers with the API table.
func (d *Dispatcher) CallHandler(key, version int16) call.Handler {
	a := d.api(key)
	if a == nil || !a.betweenBrokers || version < a.Min || version > a.Max {
		return nil
	}
	return func(_ int32, req kmsg.Request, reply func(kmsg.Response)) {
		<-d.opened
		a.async(server.Client{ID: "millrace-broker"}, req, reply)
	}
}

// askTimeout bounds the reading of a request from the controller, and the writing of the response.
const askTimeout = 30 * time.Second

// ServeAsk answers the one request that the controller's balancer sends on a connection, and closes the connection.
func (d *Dispatcher) ServeAsk(running context.Context, c *peer.Conn) error {
	defer c.Close()
	defer context.AfterFunc(running, func() { c.Close() })()
	_ = c.SetDeadline(time.Now().Add(askTimeout)) // fails only if c is closed, and then so does the read
	frame, err := peer.ReadFrame(c, nil, int(d.DecodeBytes))
	if err != nil {
		return err
	}
	header, body, err := wire.ParseRequestHeader(frame)
	if err != nil {
		return err
	}
	a := d.api(header.APIKey)
	if key := kmsg.Key(header.APIKey); key != kmsg.DescribeLogDirs && key != kmsg.AlterReplicaLogDirs || header.APIVersion > a.Max {
		return errors.New("the controller has sent an unsupported request")
	}
	req := kmsg.RequestForKey(header.APIKey)
	req.SetVersion(header.APIVersion)
	if err := wire.Guard(func() error { return req.ReadFrom(body) }); err != nil {
		return fmt.Errorf("decode the controller's request: %w", err)
	}
	<-d.opened
	answered := make(chan kmsg.Response, 1)
	a.async(server.Client{ID: "millrace-controller"}, req, func(resp kmsg.Response) { answered <- resp })
	out := appendFrame(nil, &header, <-answered)
	_ = c.SetDeadline(time.Now().Add(askTimeout))
	_, err = c.Write(out)
	return err
}
