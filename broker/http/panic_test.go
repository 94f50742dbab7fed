package http

import (
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"millrace/broker/base/metrics"
)

// The callbacks take the broker's locks, so net/http and the Prometheus client must not recover their panics.
func TestAPanicInACallbackEndsTheProcess(t *testing.T) {
	const childEnv = "HTTP_TEST_CHILD"
	for _, path := range []string{"metrics", "readyz"} {
		t.Run(path, func(t *testing.T) {
			if os.Getenv(childEnv) != "" {
				s, err := Start(Options{
					Addr: "127.0.0.1:0", Logger: slog.Default(),
					Metrics: []metrics.Metric{metrics.Value("groups", "Groups.", metrics.Gauge, func() int64 { panic("injected") })},
					Ready:   func() error { panic("injected") },
				})
				if err != nil {
					t.Fatal(err)
				}
				if resp, err := http.Get("http://" + s.Addr() + "/" + path); err == nil {
					resp.Body.Close()
				}
				return
			}
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.timeout=1m", "-test.run=^"+t.Name()+"$")
			cmd.Env = append(os.Environ(), childEnv+"=1", "GOTRACEBACK=single")
			out, _ := cmd.CombinedOutput()
			if code := cmd.ProcessState.ExitCode(); code != 2 || !strings.Contains(string(out), "panic: injected") {
				t.Fatalf("exit code %d, want a crash; output:\n%s", code, out)
			}
		})
	}
}
