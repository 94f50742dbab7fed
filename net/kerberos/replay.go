package kerberos

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
	"time"
)

// ErrReplay means that an authenticator was used before, or may have been. An honest client succeeds with a new one.
var ErrReplay = errors.New("the authenticator may be a replay")

const (
	// maxSeen bounds the authenticators in a ReplayCache. When it is half full, each client is held to clientShare.
	maxSeen     = 1 << 17
	clientShare = 16
	sweepPeriod = 10 * time.Second
)

// ReplayCache remembers authenticators for as long as their time is acceptable. Only a client with a valid ticket adds to
// it. To make room, it forgets the oldest authenticator of that same client, and from then on refuses that client's
// authenticators that are no newer. A flood therefore cannot make it accept a replay. The zero value is empty.
type ReplayCache struct {
	mu      sync.Mutex
	clients map[[16]byte]*history // by a digest of the name
	size    int                   // the number of authenticators
	expired int64                 // the time of the newest one that was swept; it counts if the clock is set back
	swept   time.Time
}

// history holds the authenticators of one client.
type history struct {
	seen      []seen // sorted, and not empty
	forgotten int64  // the time of the newest one that was removed to make room
}

type seen struct {
	timeUs int64
	digest [16]byte
}

func (s seen) compare(t seen) int {
	return cmp.Or(cmp.Compare(s.timeUs, t.timeUs), bytes.Compare(s.digest[:], t.digest[:]))
}

func digest(b []byte) [16]byte {
	sum := sha256.Sum256(b)
	return [16]byte(sum[:])
}

// Authenticator identifies the first message of a login. It holds no secret.
//
// In a snapshot, one without a Digest stands for all authenticators of its client up to its time. One that has no Client
// either stands for those of all clients.
type Authenticator struct {
	Client [16]byte `json:"Client"`
	Digest [16]byte `json:"Digest"`
	TimeUs int64    `json:"TimeUs"` // by the client's clock
}

func identify(client string, encrypted []byte, created time.Time) Authenticator {
	return Authenticator{digest([]byte(client)), digest(encrypted), created.UnixMicro()}
}

// Add records an authenticator, or returns ErrReplay. The caller refuses those from before oldest.
func (c *ReplayCache) Add(a Authenticator, oldest time.Time) error {
	name, s := a.Client, seen{a.TimeUs, a.Digest}
	c.mu.Lock()
	defer c.mu.Unlock()
	if oldest.Sub(c.swept).Abs() >= sweepPeriod {
		c.sweep(oldest)
	}
	h := cmp.Or(c.clients[name], &history{})
	i, found := slices.BinarySearchFunc(h.seen, s, seen.compare)
	if found || s.timeUs <= max(h.forgotten, c.expired) || c.size >= maxSeen && len(h.seen) == 0 {
		return ErrReplay
	}
	c.clients[name], h.seen = h, slices.Insert(h.seen, i, s)
	if c.size >= maxSeen || c.size >= maxSeen/2 && len(h.seen) > clientShare {
		h.forgotten, h.seen = h.seen[0].timeUs, h.seen[1:]
	} else {
		c.size++
	}
	return nil
}

// Snapshot returns the content of the cache, for Restore.
func (c *ReplayCache) Snapshot() []Authenticator {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := append(make([]Authenticator, 0, c.size+1), Authenticator{TimeUs: c.expired})
	for name, h := range c.clients {
		for _, s := range h.seen {
			all = append(all, Authenticator{name, s.digest, s.timeUs})
		}
		if h.forgotten != 0 {
			all = append(all, Authenticator{Client: name, TimeUs: h.forgotten})
		}
	}
	return all
}

// Restore makes the cache refuse an item of a snapshot, or an authenticator that Add has accepted since. It ignores the
// bound on the size.
func (c *ReplayCache) Restore(a Authenticator) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.Client == [16]byte{} {
		c.expired = max(c.expired, a.TimeUs)
		return
	}
	if c.clients == nil {
		c.clients = map[[16]byte]*history{}
	}
	h, s := cmp.Or(c.clients[a.Client], &history{}), seen{a.TimeUs, a.Digest}
	c.clients[a.Client] = h
	i, found := slices.BinarySearchFunc(h.seen, s, seen.compare)
	if a.Digest == [16]byte{} {
		h.forgotten = max(h.forgotten, a.TimeUs)
	} else if !found {
		h.seen, c.size = slices.Insert(h.seen, i, s), c.size+1
	}
}

// sweep removes the authenticators from before oldest.
func (c *ReplayCache) sweep(oldest time.Time) {
	kept := map[[16]byte]*history{}
	for name, h := range c.clients {
		n, _ := slices.BinarySearchFunc(h.seen, seen{timeUs: oldest.UnixMicro()}, seen.compare)
		if n > 0 {
			c.expired, c.size, h.seen = max(c.expired, h.seen[n-1].timeUs), c.size-n, slices.Clone(h.seen[n:])
		}
		if len(h.seen) > 0 {
			kept[name] = h
		}
	}
	c.clients, c.swept = kept, oldest
}
