package main

import (
	"net"
	"sync"
	"time"

	"millrace/net/peer/proxy"
)

const (
	linkMbitPerS   = 200
	linkQueueBytes = 256 << 10
	// linkBurst is the unused time that a link may make up for. Without it, every late timer would lower the rate.
	linkBurst = 5 * time.Millisecond
)

// limitedLink is a proxy in front of a node's replication port. It limits what the node sends to each other node, over
// all their connections. Unlike tc, it needs no privileges.
type limitedLink struct {
	listener  net.Listener
	bytesPerS float64

	mu   sync.Mutex
	busy map[int32]time.Time // by receiving node: when the data so far has crossed the link
}

func newLimitedLink(addr, target string, bytesPerS float64) (l *limitedLink, err error) {
	l = &limitedLink{bytesPerS: bytesPerS, busy: map[int32]time.Time{}}
	l.listener, err = proxy.Proxy{Target: target, QueueBytes: linkQueueBytes, Admit: l.delay}.Listen(addr)
	return l, err
}

func (l *limitedLink) delay(follower int32, reply bool, n int) bool {
	if reply {
		time.Sleep(l.reserve(follower, n, time.Now()))
	}
	return true
}

// close stops accepting connections. The open ones end with their nodes.
func (l *limitedLink) close() { _ = l.listener.Close() }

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
