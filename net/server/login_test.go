package server

import (
	"encoding/binary"
	"testing"
	"time"

	"millrace/net/certs/certstest"
	"millrace/net/runtest"
)

const keyLogin = 36

// startWithLogin starts a server whose clients log in with an empty request of keyLogin, which is answered off the loop.
func startWithLogin(t *testing.T, o Options) *Server {
	o.Listeners = []ListenerConfig{{Name: "SASL", Host: "127.0.0.1", RequiresLogin: true}}
	if overTLS(t) {
		o.Listeners[0].TLS = serverContext(t, certstest.New(t), "none")
	}
	o.Handler = handlerFunc(func(r *Request) {
		go func() {
			if r.Header.APIKey == keyLogin {
				r.Conn.SetPrincipal(Principal{Name: "User:alice", Mechanism: "PLAIN"})
			}
			respond(r, nil)
		}()
	})
	return startServer(t, o)
}

// CVE-2022-34917: a client that has not logged in must not make the broker allocate much memory.
func TestLargeFramesNeedALogin(t *testing.T) {
	s := startWithLogin(t, Options{MaxLoginBytes: 1000})
	c := dial(t, s)
	c.send(binary.BigEndian.AppendUint32(nil, 1001))
	c.wantClosed()

	c = dial(t, s)
	c.send(append(requestFrame(keyLogin, 1, nil), requestFrame(0, 2, make([]byte, 1<<20))...))
	c.want(1, nil)
	c.want(2, nil)
	runtest.Until(t, 10*time.Second, "no login is pending", func() bool { return s.Stats().LoginBytes == 0 })
}

func TestOnlyALoginEndsTheLoginDeadline(t *testing.T) {
	s := startWithLogin(t, Options{LoginTimeout: 700 * time.Millisecond})
	user := dial(t, s)
	user.send(requestFrame(keyLogin, 1, nil))
	user.want(1, nil)
	silent, busy := dial(t, s), dial(t, s)
	for err := error(nil); err == nil; time.Sleep(20 * time.Millisecond) {
		_, _ = busy.Write(requestFrame(18, 1, nil))
		_, _, err = busy.receive()
	}
	silent.wantClosed()
	user.send(requestFrame(3, 2, nil))
	user.want(2, nil)
	if n := s.Stats().LoginTimeouts; n != 2 {
		t.Errorf("%d timeouts, want 2", n)
	}
}

func TestUnfinishedLoginsCannotTakeAllMemory(t *testing.T) {
	const budget, attackers = 2 << 20, 40
	s := startWithLogin(t, Options{MaxLoginMemory: budget, LoginTimeout: time.Hour})
	user := dial(t, s) // the oldest connection, but a small one
	user.send(requestFrame(18, 1, nil))
	user.want(1, nil)
	for range attackers {
		// A frame's buffer grows with what has arrived, so only a nearly complete one is sure to take a fifth of the budget.
		_, _ = dial(t, s).Write(requestFrame(keyLogin, 1, make([]byte, 500<<10))[:450<<10])
	}
	runtest.Until(t, 10*time.Second, "the memory is within the budget", func() bool {
		st := s.Stats()
		return st.LoginEvictions >= attackers-4 && st.InputBytes <= budget
	})
	user.send(requestFrame(keyLogin, 2, nil))
	user.want(2, nil)
}
