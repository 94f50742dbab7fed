package http

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/broker/http/limits"
	"millrace/broker/http/login"
)

// waitForever starts a stream at the path /v1/stream, and then waits until the request is ended.
func waitForever(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/v1/quick", "/":
		return
	case "/v1/stream":
		if _, err := limits.Stream(w, r, time.Hour); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
	}
	<-r.Context().Done()
}

func waitingSite(t *testing.T, logins login.Options) site {
	h := handler(withApplications(Options{RequiresLogin: true, Logins: logins}, waitForever))
	return site{h}
}

func TestOneUserCannotTakeAllRequestsAndStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, started := waitingSite(t, testLogins()), time.Now()
		var all sync.WaitGroup
		flood := func(request string) {
			for range 100 {
				all.Go(func() { s.do(here, request) })
			}
			synctest.Wait()
		}
		flood("GET http://mallory:right@localhost/v1/stream")
		s.check(t, []exchange{
			{here, "GET http://mallory:right@localhost/v1/stream", "", 503, ""},
			{here, "GET http://mallory:right@localhost/v1/quick", "", 200, ""},
		})
		flood("GET http://mallory:right@localhost/v1/slow")
		s.check(t, []exchange{
			{here, "GET http://mallory:right@localhost/v1/quick", "", 503, `"code":"BUSY"`},
			{here, "GET http://mallory:right@localhost/", "", 200, ""},
			{here, "GET http://alice:right@localhost/v1/quick", "", 200, ""},
			{here, "GET http://alice:right@localhost/v1/stream", "", 200, ""},
		})
		all.Wait()
		if took := time.Since(started); took < time.Hour || took > time.Hour+limits.Timeout {
			t.Errorf("streams of an hour have ended after %v", took)
		}
	})
}

func TestAStreamEndsWithItsLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var revoked atomic.Bool
		logins := testLogins()
		logins.Check = func(context.Context, login.Secret) (login.Login, error) {
			return login.Login{Revoked: revoked.Load}, nil
		}
		s := waitingSite(t, logins)
		started := time.Now()
		time.AfterFunc(time.Minute, func() { revoked.Store(true) })
		s.do(here, "GET http://alice:right@localhost/v1/stream")
		if took := time.Since(started); took < time.Minute || took > time.Minute+revocationCheck {
			t.Errorf("the stream has ended after %v", took)
		}
	})
}

func TestABodyIsBounded(t *testing.T) {
	var err error
	h := handler(withApplications(Options{}, func(_ http.ResponseWriter, r *http.Request) { _, err = io.Copy(io.Discard, r.Body) }))
	r := httptest.NewRequest(http.MethodPost, "http://localhost/", strings.NewReader(strings.Repeat("a", 3<<20)))
	r.RemoteAddr, r.ContentLength = here, -1
	h.ServeHTTP(httptest.NewRecorder(), r)
	if _, ok := errors.AsType[*http.MaxBytesError](err); !ok {
		t.Errorf("reading 3 MiB: %v", err)
	}
}
