package http

import (
	"net/http"
	"testing"
)

func TestOtherSitesCannotUseThePathsOutsideTheConsole(t *testing.T) {
	s := start(t, Options{})
	for _, path := range []string{"/metrics", "/metrics/partitions", "/healthz", "/readyz", "/debug/node", "/debug/logs", "/debug/pprof/", "/debug/pprof/heap"} {
		debug := path[:6] == "/debug"
		for _, c := range []struct {
			site, destination string
			refused           bool
		}{
			{"cross-site", "image", true}, {"same-site", "empty", true}, {"cross-site", "document", debug}, {"", "", debug},
			{"none", "document", false}, {"same-origin", "document", false},
		} {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.Addr()+path, nil)
			req.Header, req.Close = http.Header{"User-Agent": {"Mozilla/5.0"}, "Sec-Fetch-Site": {c.site}, "Sec-Fetch-Dest": {c.destination}}, true
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if (resp.StatusCode == http.StatusForbidden) != c.refused {
				t.Errorf("%s with %+v: %s", path, c, resp.Status)
			}
		}
	}
}
