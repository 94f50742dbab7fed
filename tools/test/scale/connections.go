package scale

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load"
	"millrace/tools/test/rig"
)

func (c *cluster) connections(ctx context.Context) error {
	idle := make([]net.Conn, 10_000/c.divisor)
	for i := range idle {
		// One source address has too few ports for runs in quick succession.
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+i%4))}}
		conn, err := dialer.DialContext(ctx, "tcp", c.Bootstrap())
		if err == nil {
			defer conn.Close()
			idle[i], err = conn, ping(conn)
		}
		if err != nil {
			return fmt.Errorf("open connection %d: %w", i, err)
		}
	}
	busy := load.Defaults()
	busy.Mode, busy.Cut, busy.MaxTime = "e2e", true, 20*time.Second/time.Duration(c.divisor)
	busy.Producers, busy.Consumers, busy.Partitions, busy.Buffer = 100, 100, 100, 1
	if _, err := c.generate(ctx, busy); err != nil {
		return err
	}
	for i, conn := range idle {
		if err := ping(conn); err != nil {
			return fmt.Errorf("connection %d was dropped: %w", i, err)
		}
	}
	return c.checkResources(400e6)
}

func ping(conn net.Conn) error {
	deadline := time.Now().Add(rig.Patience)
	return errors.Join(conn.SetDeadline(deadline), rig.RoundTrip(conn, &kmsg.ApiVersionsRequest{}, &kmsg.ApiVersionsResponse{}))
}
