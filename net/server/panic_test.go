package server

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

type panicOnRelease struct{}

func (panicOnRelease) Release() { panic("injected") }

// A recovered panic could leave a lock held. Neither this package nor gnet may recover one.
func TestAPanicOnAnEventLoopEndsTheProcess(t *testing.T) {
	const childEnv = "SERVER_TEST_CHILD"
	for name, handler := range map[string]handlerFunc{
		"handler": func(*Request) { panic("injected") },
		"task":    func(r *Request) { r.Conn.Post(TaskFunc(func() { panic("injected") })) },
		"release": func(r *Request) { r.Reply(Part{Bytes: frameOf(1, nil), Ref: panicOnRelease{}}) },
		"close": func(r *Request) {
			r.Conn.OnClose(func() { panic("injected") })
			r.Fail("closed by the test")
		},
	} {
		t.Run(name, func(t *testing.T) {
			if os.Getenv(childEnv) != "" {
				c := dial(t, startServer(t, Options{Handler: handler}))
				c.send(requestFrame(0, 1, nil))
				_, _, _ = c.receive()
				_ = c.Close()
				select {} // until the panic or the parent ends the process
			}
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$")
			cmd.Env = append(os.Environ(), childEnv+"=1", "GOTRACEBACK=single")
			out, _ := cmd.CombinedOutput()
			if code := cmd.ProcessState.ExitCode(); code != 2 || !strings.Contains(string(out), "panic: injected") {
				t.Fatalf("exit code %d, want a crash; output:\n%s", code, out)
			}
		})
	}
}
