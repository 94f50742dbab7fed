package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"millrace/bench/load/result"
)

// openingAtOnce is the number of handshakes that are begun concurrently. It stays below Kafka's listen backlog of 50.
const openingAtOnce = 32

// stalledCell has the RSS before the handshakes, the highest RSS while they are stalled, and the number of them that the
// node had not closed at the end as its record count.
var stalledCell = cell{scenario: "handshakes", phase: "stalled"}

func addedMB(x row) float64 { return megabytes(x.BrokerPeakMiB - x.BrokerRSSMiB) }

// measureHandshakes holds handshakes open beside a paced producer on the same listener.
func (s *securitySuite) measureHandshakes(ctx context.Context, n *nodes) error {
	secured := s.listeners.overTLS(n.peer)
	paced, err := s.measureAlone(ctx, n.bench, secured, stalledCell.scenario, s.length)
	if err != nil {
		return err
	}
	before, err := n.usage()
	if err != nil {
		return err
	}
	holding, release := context.WithCancel(ctx)
	defer release()
	began := time.Now()
	open, err := stallHandshakes(holding, secured.addr, s.handshakes)
	if err != nil {
		return err
	}
	x := result.Phase{Phase: stalledCell.phase, Seconds: time.Since(began).Seconds(), BrokerRSSMiB: before.RSSMiB}
	measured := make(chan error, 1)
	go func() { measured <- paced.measure(ctx, beside, s.length) }()
	for ; len(measured) == 0; time.Sleep(4 * pollInterval) {
		usage, _ := n.usage() // the producer reports a node that has exited
		x.BrokerPeakMiB = max(x.BrokerPeakMiB, usage.RSSMiB)
	}
	x.Records = open.Load()
	if err := <-measured; err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "handshakes, %s: begun in %.1f s, %d open until the end, %.0f MB more RSS\n", n.name, x.Seconds, x.Records, addedMB(row{Phase: x}))
	return n.rows.add(row{Scenario: stalledCell.scenario, Peer: n.name, Round: 1, Time: time.Now(), Together: true, Phase: x})
}

// stallHandshakes opens connections that send a ClientHello and nothing more, so that the node does its part of the key
// exchange and keeps the state. It returns when the node has answered or closed each one. open counts those that the
// node has not closed. All are closed when ctx is done.
func stallHandshakes(ctx context.Context, addr string, count int) (open *atomic.Int64, err error) {
	hello, err := clientHello()
	if err != nil {
		return nil, err
	}
	open = new(atomic.Int64)
	var opening errgroup.Group
	opening.SetLimit(openingAtOnce)
	for range count {
		opening.Go(func() error {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			if err != nil {
				return fmt.Errorf("begin a handshake: %w", err)
			}
			context.AfterFunc(ctx, func() { conn.Close() })
			_, _ = conn.Write(hello) // the read fails too if the node has refused the connection
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				open.Add(1)
				go func() {
					_, _ = io.Copy(io.Discard, conn)
					open.Add(-1)
				}()
			}
			return nil
		})
	}
	return open, opening.Wait()
}

// clientHello returns the first message of a TLS 1.3 client, with a key share that every broker supports.
func clientHello() ([]byte, error) {
	client, server := net.Pipe()
	go func() { // fails when the pipe is closed
		_ = tls.Client(client, &tls.Config{ServerName: "127.0.0.1", CurvePreferences: []tls.CurveID{tls.X25519}}).Handshake()
	}()
	hello := make([]byte, 16<<10)
	n, err := server.Read(hello)
	return hello[:n], errors.Join(err, server.Close())
}
