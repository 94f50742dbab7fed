package server

import (
	"slices"
	"testing"
	"time"

	"millrace/net/runtest"
)

func TestOnlyABlockedLoopFailsToAnswerPings(t *testing.T) {
	entered, release := make(chan struct{}), make(chan struct{})
	s := startServer(t, Options{Loops: 2, Handler: handlerFunc(func(r *Request) {
		close(entered)
		<-release
		respond(r, nil)
	})})
	allAnswer := func() bool { return !slices.Contains(s.Ping(), false) }
	s.Ping()
	runtest.Until(t, 10*time.Second, "idle loops answer", allAnswer)

	dial(t, s).send(requestFrame(0, 1, nil))
	<-entered
	s.Ping()
	for range 3 {
		runtest.Until(t, 10*time.Second, "one loop answers", func() bool {
			answered := s.Ping()
			if answered[0] && answered[1] {
				t.Error("the blocked loop has answered")
			}
			return answered[0] || answered[1]
		})
	}
	if n := s.StuckLoops(time.Millisecond); n == 0 {
		t.Error("no loop counts as stuck")
	}
	close(release)
	runtest.Until(t, 10*time.Second, "no loop counts as stuck", func() bool { return s.StuckLoops(time.Second) == 0 })
	runtest.Until(t, 10*time.Second, "both loops answer again", allAnswer)
}
