package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/broker/base/config"
	"millrace/net/peer"
	"millrace/replication/quorum"
)

const testCluster = "cluster-a"

// testContext bounds a test's waits.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// eventually waits for a condition that no event announces.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for ctx := testContext(t); !holds(); time.Sleep(2 * time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func receive[T any](t *testing.T, ch <-chan T) T {
	t.Helper()
	select {
	case v := <-ch:
		return v
	case <-testContext(t).Done():
		t.Fatal("timed out")
		panic("unreachable")
	}
}

// network holds the listeners of the voters 1 to n.
type network struct {
	t       *testing.T
	voters  []config.Voter
	unused  map[int32]net.Listener
	silence time.Duration
}

func newNetwork(t *testing.T, voters int32) *network {
	n := &network{t: t, unused: map[int32]net.Listener{}}
	for id := int32(1); id <= voters; id++ {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		n.unused[id] = l
		n.voters = append(n.voters, config.Voter{ID: id, Address: l.Addr().String()})
	}
	return n
}

// node is a Transport with a quorum that records what arrives.
type node struct {
	*Transport
	frames chan []byte
	closed chan quorum.NodeID

	logMu  sync.Mutex
	logged strings.Builder
}

func (n *node) Receive(frame []byte) error {
	n.frames <- frame
	return nil
}

func (n *node) PeerClosed(id quorum.NodeID) {
	select {
	case n.closed <- id:
	default:
	}
}

func (n *node) Write(line []byte) (int, error) {
	n.logMu.Lock()
	defer n.logMu.Unlock()
	return n.logged.Write(line)
}

func (n *node) hasLogged(text string) bool {
	n.logMu.Lock()
	defer n.logMu.Unlock()
	return strings.Contains(n.logged.String(), text)
}

// listen opens a node. A node that is not a voter, or runs elsewhere, has no listener.
func (nw *network) listen(id int32, clusterID string, elsewhere bool) *node {
	nw.t.Helper()
	n := &node{frames: make(chan []byte, 100), closed: make(chan quorum.NodeID, 1)}
	o := Options{
		NodeID: id, ClusterID: clusterID, Cluster: config.Cluster{Voters: nw.voters}, SilenceTimeout: nw.silence,
		Logger: slog.New(slog.NewTextHandler(n, nil)),
	}
	if !elsewhere && int(id) <= len(nw.voters) {
		o.Listener, o.Cluster.ControllerListener = nw.unused[id], nw.voters[id-1].Address
		delete(nw.unused, id)
	}
	var err error
	if n.Transport, err = Listen(o); err != nil {
		nw.t.Fatal(err)
	}
	nw.t.Cleanup(n.Close)
	return n
}

func (nw *network) start(id int32, h Handler) *node {
	n := nw.listen(id, testCluster, false)
	n.Start(testCluster, n, h, nil)
	return n
}

func (n *node) awaitConn(t *testing.T, to int32) {
	t.Helper()
	eventually(t, "the nodes are connected", func() bool { return n.connTo(to) != nil })
}

func echo(_ context.Context, _ int32, request []byte) []byte { return request }

// frameFrom returns a quorum frame of which only the sender is valid.
func frameFrom(id int32, size int) []byte {
	b := make([]byte, 17+size)
	binary.BigEndian.PutUint64(b[9:], uint64(id)<<32|1)
	return b
}

// rawDial opens a control connection to voter 1 that sends nothing by itself.
func (nw *network) rawDial(id int32) *peer.Conn {
	nw.t.Helper()
	pc, err := peer.Dialer(nil).Dial(testContext(nw.t), nw.voters[0].Address, peer.Identity{ClusterID: testCluster, NodeID: id}, 1, peer.Control)
	if err != nil {
		nw.t.Fatal(err)
	}
	nw.t.Cleanup(func() { pc.Close() })
	if _, err := new(Transport).greet(pc); err != nil {
		nw.t.Fatal(err)
	}
	return pc
}

func awaitClosed(t *testing.T, nc net.Conn) {
	t.Helper()
	done := make(chan struct{})
	go func() { _, _ = io.Copy(io.Discard, nc); close(done) }()
	receive(t, done)
}

func TestLearnerIsAnsweredOverItsOwnConnection(t *testing.T) {
	nw := newNetwork(t, 1)
	voter, learner := nw.start(1, echo), nw.start(7, echo)
	learner.awaitConn(t, 1)
	learner.Send(1, frameFrom(7, 0))
	receive(t, voter.frames)
	largest := frameFrom(1, quorum.MaxFrameBytes-17)
	voter.Send(7, largest)
	if got := receive(t, learner.frames); !bytes.Equal(got, largest) {
		t.Errorf("got a frame of %d bytes, want %d", len(got), len(largest))
	}
}

func TestFrameInAnotherNodesNameClosesTheConnection(t *testing.T) {
	nw := newNetwork(t, 1)
	voter, learner := nw.start(1, echo), nw.start(7, echo)
	learner.awaitConn(t, 1)
	learner.Send(1, frameFrom(8, 0))
	eventually(t, "the voter objects", func() bool { return voter.hasLogged("claims to come from node 8") })
	if len(voter.frames) > 0 {
		t.Error("the frame was delivered")
	}
}

func TestClosedPortIsReportedAndRestartedVoterIsDialed(t *testing.T) {
	nw := newNetwork(t, 2)
	one, two := nw.start(1, echo), nw.start(2, echo)
	one.awaitConn(t, 2)
	two.Close()
	if id := receive(t, one.closed); id != 2 {
		t.Fatalf("node %d was reported as closed", id)
	}
	nw.start(2, echo)
	eventually(t, "a call succeeds", func() bool {
		_, err := one.Call(testContext(t), 2, BrokerLane, nil)
		return err == nil
	})
}

func TestSilentConnectionIsClosed(t *testing.T) {
	nw := newNetwork(t, 1)
	nw.silence = 500 * time.Millisecond
	voter := nw.start(1, echo)
	awaitClosed(t, nw.rawDial(7))
	eventually(t, "the voter says why", func() bool { return voter.hasLogged("silence timeout") })
}

func TestSlowHandlersDelayNeitherHeartbeatsNorFrames(t *testing.T) {
	nw, ctx := newNetwork(t, 1), testContext(t)
	entered, release := make(chan struct{}, MaxCalls+1), make(chan struct{})
	voter := nw.start(1, func(_ context.Context, _ int32, request []byte) []byte {
		if string(request) == "slow" {
			entered <- struct{}{}
			<-release
		}
		return request
	})
	learner := nw.start(7, echo)
	learner.awaitConn(t, 1)
	abandoned, abandon := context.WithCancel(ctx)
	results := make(chan error, MaxCalls)
	for range MaxCalls {
		go func() { _, err := learner.Call(abandoned, 1, AdminLane, []byte("slow")); results <- err }()
		receive(t, entered)
	}
	if _, err := learner.Call(ctx, 1, HeartbeatLane, nil); err != nil {
		t.Errorf("heartbeat: %v", err)
	}
	learner.Send(1, frameFrom(7, 0))
	receive(t, voter.frames)

	abandon()
	for range MaxCalls {
		if err := receive(t, results); !errors.Is(err, ErrNoReply) {
			t.Fatalf("abandoned call: got %v, want ErrNoReply", err)
		}
	}
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	if _, err := learner.Call(short, 1, AdminLane, []byte("slow")); !errors.Is(err, ErrNotSent) {
		t.Errorf("call beyond the window: got %v, want ErrNotSent", err)
	}
	close(release)
	largest := make([]byte, MaxRequestBytes)
	if reply, err := learner.Call(ctx, 1, AdminLane, largest); err != nil || len(reply) != len(largest) {
		t.Errorf("largest call: %d bytes, %v", len(reply), err)
	}
	if _, err := learner.Call(ctx, 1, AdminLane, append(largest, 0)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func TestSecondProcessWithTheSameNodeIDIsRefused(t *testing.T) {
	for name, id := range map[string]int32{"voter": 3, "learner": 7} {
		t.Run(name, func(t *testing.T) {
			nw := newNetwork(t, 3)
			one, two, running := nw.start(1, echo), nw.start(2, echo), nw.start(id, echo)
			one.awaitConn(t, id)
			two.awaitConn(t, id)
			eventually(t, "the running node has dialed", func() bool {
				running.mu.Lock()
				defer running.mu.Unlock()
				return running.voters[1].conn != nil
			})
			before := running.connTo(1)

			nw.silence = 200 * time.Millisecond // shortens only the newcomer's patience
			newcomer := nw.listen(id, testCluster, true)
			newcomer.Start(testCluster, newcomer, echo, nil)
			eventually(t, "the newcomer gives up", func() bool { return errors.Is(newcomer.Refused(), ErrDuplicateNode) })
			if running.connTo(1) != before || running.Refused() != nil {
				t.Error("the running node has lost its connection")
			}
			if !one.hasLogged("same node.id") || !newcomer.hasLogged("same node.id") {
				t.Error("both sides must log the reason")
			}
		})
	}
}

func TestNodeOfAnotherClusterIsRefused(t *testing.T) {
	nw := newNetwork(t, 3)
	one, stranger := nw.start(1, echo), nw.listen(3, "cluster-b", false)
	stranger.Start("cluster-b", stranger, echo, nil)
	two := nw.listen(2, "", false)
	eventually(t, "both sides log the reason", func() bool {
		return one.hasLogged("refused a node of another cluster") && stranger.hasLogged("a voter refused this node")
	})
	if _, err := stranger.dial(stranger.voters[2]); err != errNotStarted || stranger.Refused() != nil {
		t.Fatalf("a voter without a cluster ID counts as a refusal: %v, %v", err, stranger.Refused())
	}
	two.Start(testCluster, two, echo, nil)
	eventually(t, "the stranger gives up", func() bool { return errors.Is(stranger.Refused(), peer.ErrOtherCluster) })
	if err := one.Refused(); err != nil {
		t.Errorf("one stranger makes a member give up: %v", err)
	}
}

func TestIdleHandshakesDoNotKeepNodesOut(t *testing.T) {
	nw := newNetwork(t, 1)
	nw.start(1, echo)
	var idle []net.Conn
	for range peer.MaxHandshakes + 10 {
		nc, err := net.Dial("tcp", nw.voters[0].Address)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		idle = append(idle, nc)
	}
	nw.rawDial(7)
	_ = idle[0].SetDeadline(time.Now().Add(3 * time.Second)) // less than the time limit of a handshake
	if _, err := idle[0].Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the oldest connection was not closed: %v", err)
	}
}
