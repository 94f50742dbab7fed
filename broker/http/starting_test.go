package http

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func describeStart(details bool) string {
	return fmt.Sprintf("waiting for <voters>, details=%t", details)
}

func TestAStartingNodeIsAliveAndServesNothingElseUntilItHasStarted(t *testing.T) {
	s := start(t, Options{Starting: describeStart})
	want := func(method, path, body string, status int, text string) {
		t.Helper()
		if gotStatus, got := get(t, s, method, path, "", body); gotStatus != status || !strings.Contains(got, text) {
			t.Errorf("%s %s: %d %q, want %d %q", method, path, gotStatus, got, status, text)
		}
	}
	want("GET", "/healthz", "", 200, "ok")
	for _, path := range []string{"/", "/readyz", "/readyz/in-sync", "/metrics", "/debug/logs"} {
		want("GET", path, "", 503, "waiting for <voters>")
	}
	want("POST", "/v1/topics/t/records", "{}", 503, `"code":"BUSY"`)

	s.Serve(Options{Logger: slog.New(slog.DiscardHandler), InSync: func() error { return errors.New("behind") }})
	want("GET", "/readyz", "", 200, "ok")
	want("GET", "/readyz/in-sync", "", 503, "behind")
	want("GET", "/metrics", "", 200, "http_connections")
}

func TestTheStatusPageHasDetailsOnlyForLocalClientsOfANodeWithoutLogins(t *testing.T) {
	for _, c := range []struct {
		from             string
		secured, details bool
	}{{"127.0.0.1:1", false, true}, {"127.0.0.1:1", true, false}, {"192.0.2.1:1", false, false}} {
		r, w := httptest.NewRequest(http.MethodGet, "http://localhost/topics", nil), httptest.NewRecorder()
		r.RemoteAddr = c.from
		r.Header.Set("Accept", "text/html")
		startingRouter(Options{Starting: describeStart, RequiresLogin: c.secured, Remote: true}).ServeHTTP(w, r)
		if want := fmt.Sprintf("<pre>waiting for &lt;voters&gt;, details=%t</pre>", c.details); w.Code != 503 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}
