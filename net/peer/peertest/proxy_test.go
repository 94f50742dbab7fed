package peertest

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"millrace/net/peer"
)

func TestRepliesAreForwardedUntilTheyAreRefused(t *testing.T) {
	const dialerID, targetID = 1, 2
	target, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	go func() {
		if nc, err := target.Accept(); err == nil {
			defer nc.Close()
			if c, err := (peer.Acceptor{}).Accept(nc, peer.Identity{ClusterID: "test", NodeID: targetID}); err == nil {
				_, _ = io.Copy(c, c)
			}
		}
	}()
	var refusing atomic.Bool
	admit := func(dialer int32, reply bool) bool { return dialer == dialerID && !(reply && refusing.Load()) }
	front, err := Proxy{Target: target.Addr().String(), Admit: admit}.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer front.Close()
	c, err := peer.Dialer{}.Dial(t.Context(), front.Addr().String(), peer.Identity{ClusterID: "test", NodeID: dialerID}, targetID, peer.Identify)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, want := range []error{nil, io.EOF} {
		refusing.Store(want != nil)
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		if _, err := c.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 1)); err != want {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
}
