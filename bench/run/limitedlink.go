package main

import (
	"bytes"
	"io"
	"net"
	"sync"
	"time"

	nodeconn "millrace/net/peer"
)

const (
	linkMbitPerS = 200
	// linkChunkBytes is the most that crosses a link at once.
	linkChunkBytes = 32 << 10
	// linkQueueBytes bounds the data that waits in the proxy, like the queue of a router.
	linkQueueBytes = 256 << 10
	// linkBurst is the unused time that a link may make up for. Without it, every late timer would lower the rate.
	linkBurst = 5 * time.Millisecond
)

// limitedLink is a proxy in front of a node's replication port. It limits what the node sends to each other node, over
// all their connections. Unlike tc, it needs no privileges.
type limitedLink struct {
	listener  net.Listener
	target    string
	bytesPerS float64

	mu   sync.Mutex
	busy map[int32]time.Time // by receiving node: when the data so far has crossed the link
}

func newLimitedLink(addr, target string, bytesPerS float64) (*limitedLink, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	l := &limitedLink{listener: listener, target: target, bytesPerS: bytesPerS, busy: map[int32]time.Time{}}
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			go l.serve(c)
		}
	}()
	return l, nil
}

// close stops accepting connections. The open ones end with their nodes.
func (l *limitedLink) close() { _ = l.listener.Close() }

// serve forwards one connection until either side ends it. The handshake names the node that has dialed.
func (l *limitedLink) serve(follower net.Conn) {
	defer follower.Close()
	var hello bytes.Buffer
	from, err := nodeconn.ReadSender(io.TeeReader(follower, &hello))
	if err != nil {
		return
	}
	leader, err := net.Dial("tcp", l.target)
	if err != nil {
		return
	}
	defer leader.Close()
	_ = leader.(*net.TCPConn).SetReadBuffer(linkQueueBytes) // the rate holds with any buffer
	go func() {
		_, _ = io.Copy(leader, io.MultiReader(&hello, follower))
		leader.Close()
	}()
	chunk := make([]byte, linkChunkBytes)
	for {
		n, readErr := leader.Read(chunk)
		time.Sleep(l.reserve(from.NodeID, n, time.Now()))
		if _, err := follower.Write(chunk[:n]); err != nil || readErr != nil {
			return
		}
	}
}

// reserve returns how long n further bytes take to reach a node.
func (l *limitedLink) reserve(node int32, n int, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	start := now.Add(-linkBurst)
	if l.busy[node].After(start) {
		start = l.busy[node]
	}
	l.busy[node] = start.Add(time.Duration(float64(n) / l.bytesPerS * float64(time.Second)))
	return l.busy[node].Sub(now)
}
