package transport

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"syscall"
	"time"

	"millrace/broker/base/config"
	"millrace/net/peer"
	"millrace/net/wait"
	"millrace/replication/quorum"
)

// redialBackoff gives the pause between two dials. The first pauses are short because the port of a
// process that was killed may accept one more connection.
var redialBackoff = wait.Backoff{First: 2 * time.Millisecond, Max: 200 * time.Millisecond}

// voter is another voter, as seen by the goroutine that dials it.
type voter struct {
	config.Voter
	redial chan struct{}   // ends the pause before the next dial
	ctx    context.Context // ends when the node is no longer a voter at this address
	forget context.CancelFunc

	// Transport.mu guards these.
	conn         *conn // nil: not connected
	refusal      error // why the voter has refused the latest dial, or nil
	refusedSince time.Time
}

func (v *voter) dialSoon() { wait.Wake(v.redial) }

// keepConnected holds a connection to a voter until the voter is forgotten or the Transport is closed.
func (t *Transport) keepConnected(v *voter, q Quorum) {
	for n := 0; v.ctx.Err() == nil; n++ {
		c, err := t.dial(v)
		t.recordDial(v, c, err)
		if err == nil {
			connected := time.Now()
			t.serve(c)
			t.recordDial(v, nil, nil)
			if time.Since(connected) > redialBackoff.Max {
				n = 0
			}
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			q.PeerClosed(quorum.NodeID(v.ID))
		}
		select {
		case <-time.After(redialBackoff.Delay(n)):
		case <-v.redial:
		case <-v.ctx.Done():
		}
	}
}

func (t *Transport) dial(v *voter) (*conn, error) {
	ctx, cancel := context.WithTimeout(v.ctx, t.silence)
	defer cancel()
	self := t.identity()
	pc, err := t.opts.Dialer.Dial(ctx, v.Address, self, v.ID, peer.Control)
	if errors.Is(err, peer.ErrOtherCluster) {
		// A voter that is still looking for the cluster ID fails the same check.
		if id, _ := t.identify(ctx, v); id == "" || id == self.ClusterID {
			return nil, errNotStarted
		}
	}
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { pc.Close() })
	defer stop()
	process, err := t.greet(pc)
	if err != nil {
		pc.Close()
		return nil, err
	}
	return newConn(v.ctx, pc, v.ID, process, t.silence), nil
}

// greet sends this process's ID and returns the voter's.
func (t *Transport) greet(pc *peer.Conn) (process processID, err error) {
	if _, err := pc.Write(t.process[:]); err != nil {
		return process, err
	}
	var verdict [len(process) + 1]byte
	if _, err := io.ReadFull(pc, verdict[:]); err != nil {
		return process, err
	}
	if verdict[len(process)] != verdictAccepted {
		return process, ErrDuplicateNode
	}
	return processID(verdict[:]), nil
}

// recordDial notes the voter's connection, or why there is none.
func (t *Transport) recordDial(v *voter, c *conn, err error) {
	if errors.Is(err, peer.ErrOtherCluster) || errors.Is(err, ErrDuplicateNode) {
		t.log.warn("a voter refused this node", v.ID, "address", v.Address, "err", err)
	} else {
		t.logMisconfigured(v, err)
		err = nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if v.refusal == nil {
		v.refusedSince = time.Now()
	}
	if v.conn != nil {
		wait.Wake(t.disconnected)
	}
	v.conn, v.refusal = c, err
}

// logMisconfigured logs a failed dial if the authentication has failed, or something other than the voter has answered.
func (t *Transport) logMisconfigured(v *voter, err error) {
	switch {
	case errors.Is(err, peer.ErrAuthentication):
		t.log.warn("failed to authenticate with a voter", v.ID, "address", v.Address, "err", err)
	case errors.Is(err, peer.ErrWrongNode), errors.Is(err, peer.ErrBrokerListener), errors.Is(err, peer.ErrNotPeer):
		t.log.warn("an address in controller.quorum.voters is wrong", v.ID, "address", v.Address, "err", err)
	}
}

// Refused returns an error if so many voters refuse this node that no majority can accept it. The error matches
// peer.ErrOtherCluster or ErrDuplicateNode, and says what to do.
func (t *Transport) Refused() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var refusing []int32
	var reason error
	for _, id := range slices.Sorted(maps.Keys(t.voters)) {
		// After a power cut the voters keep the connections of this node's previous process for the silence timeout.
		v := t.voters[id]
		if errors.Is(v.refusal, peer.ErrOtherCluster) || v.refusal != nil && time.Since(v.refusedSince) > 2*t.silence {
			refusing, reason = append(refusing, id), v.refusal
		}
	}
	if len(refusing) == 0 || t.voterCount-len(refusing) > t.voterCount/2 {
		return nil
	}
	return refusedBy(refusing, t.opts.NodeID, reason)
}
