package http

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"millrace/broker/http/gateway"
	"millrace/broker/http/login"
	"millrace/net/sasl"
)

// withApplications completes o with an API and a console that both are h.
func withApplications(o Options, h http.HandlerFunc) Options {
	o.API = func() http.Handler { return h }
	o.Console, o.Gateway, o.Logger = o.API, gateway.New(gateway.Options{}), slog.New(slog.DiscardHandler)
	o.KnownHost = func(name string) bool { return name == "node" }
	o.WriteLogin = func(w http.ResponseWriter, _ *http.Request, status int, page login.Page) {
		http.Error(w, page.Error, status)
	}
	if o.Logins.Check == nil {
		o.Logins = testLogins()
	}
	return o
}

// nameCaller answers with the principal and the address of the caller.
func nameCaller(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/v1/panic" {
		panic("injected")
	}
	if c := gateway.CallerOf(r.Context()); c != nil {
		fmt.Fprint(w, c.Principal.Name, " at ", c.Host)
	}
}

type site struct{ http.Handler }

func newSite(t *testing.T, o Options) site {
	h := handler(withApplications(o, nameCaller))
	return site{h}
}

const here, elsewhere = "127.0.0.1:1", "192.0.2.1:1"

// do serves a request of the form "METHOD URL" or "METHOD URL FORM". Each header has the form "Name: value".
func (s site) do(from, request string, headers ...string) *httptest.ResponseRecorder {
	fields := append(strings.Fields(request), "")
	r, w := httptest.NewRequest(fields[0], fields[1], strings.NewReader(fields[2])), httptest.NewRecorder()
	r.RemoteAddr = from
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	if password, ok := r.URL.User.Password(); ok {
		r.SetBasicAuth(r.URL.User.Username(), password)
	}
	s.ServeHTTP(w, r)
	return w
}

type exchange struct {
	from, request, header string
	status                int
	body                  string // a part of it
}

func (s site) check(t *testing.T, exchanges []exchange) {
	t.Helper()
	for _, e := range exchanges {
		w := s.do(e.from, e.request, e.header)
		if w.Code != e.status || !strings.Contains(w.Body.String(), e.body) {
			t.Errorf("%+v: got %d %q", e, w.Code, w.Body)
		}
	}
}

func TestWithoutAuthenticationOnlyThisMachineIsServed(t *testing.T) {
	newSite(t, Options{Remote: true}).check(t, []exchange{
		{here, "GET http://localhost/", "", 200, "User:ANONYMOUS at 127.0.0.1"},
		{here, "POST http://127.0.0.1/v1/x", "", 200, "User:ANONYMOUS"},
		{here, "GET http://admin:right@localhost/", "", 200, "User:ANONYMOUS"},
		{here, "GET http://localhost/login", "", 303, ""},
		{here, "GET http://localhost/", "X-Forwarded-For: 192.0.2.1", 403, "proxy"},
		{here, "GET http://localhost/v1/x", "Forwarded: for=192.0.2.1", 403, `"code":"FORBIDDEN"`},
		{elsewhere, "GET http://localhost/", "", 403, "its own machine"},
		{elsewhere, "GET https://node/v1/x", "", 403, "its own machine"},
		{elsewhere, "GET http://node/static/x", "", 403, "its own machine"},
	})
}

func TestOtherMachinesLogInWithTheGeneratedPassword(t *testing.T) {
	var refused []string
	logins := testLogins()
	logins.Report = func(from netip.Addr, _ string, err error) {
		if err != nil {
			refused = append(refused, err.(*sasl.Failure).User+" at "+from.String())
		}
	}
	s := newSite(t, Options{Remote: true, VisitorPassword: "generated", Logins: logins})
	login := s.do(elsewhere, "POST http://localhost/login username=admin&password=generated")
	session := "Cookie: " + strings.Split(login.Header().Get("Set-Cookie"), ";")[0]
	s.check(t, []exchange{
		{here, "GET http://localhost/", "", 200, "User:ANONYMOUS"},
		{here, "GET http://localhost/v1/x", "X-Forwarded-For: 192.0.2.1", 401, ""},
		{elsewhere, "GET http://localhost/", "Accept: text/html", 303, "/login"},
		{elsewhere, "GET http://localhost/login", "", 200, ""},
		{elsewhere, "GET http://localhost/", session, 200, "User:ANONYMOUS at 192.0.2.1"},
		{elsewhere, "GET http://admin:generated@localhost/v1/x", "", 200, "User:ANONYMOUS"},
		{elsewhere, "GET http://admin:@localhost/v1/x", "", 401, ""},
		{elsewhere, "GET http://alice:right@localhost/v1/x", "", 401, ""},
		{elsewhere, "GET http://rebound.example/", session, 403, "host name"},
		{elsewhere, "POST http://admin:generated@localhost/v1/x", "Sec-Fetch-Site: cross-site", 403, "other sites"},
		{elsewhere, "GET http://admin:generated@localhost/debug/pprof/", "", 403, ""},
		{elsewhere, "POST http://localhost/logout", session, 303, ""},
		{elsewhere, "GET http://localhost/", session, 401, ""},
	})
	if got := strings.Join(refused, ", "); got != "admin at 192.0.2.1, alice at 192.0.2.1" {
		t.Errorf("the reported failures are %q", got)
	}
}

func TestWithAuthenticationEveryCallerLogsIn(t *testing.T) {
	newSite(t, Options{Remote: true, RequiresLogin: true}).check(t, []exchange{
		{here, "GET http://localhost/v1/x", "", 401, `"code":"UNAUTHENTICATED"`},
		{here, "GET http://localhost/topics?q=a", "Accept: text/html", 303, "/login?next=%2Ftopics%3Fq%3Da"},
		{here, "GET http://localhost/static/../topics", "", 307, ""},
		{here, "GET http://localhost/static/x", "", 200, ""},
		{here, "GET http://localhost/plots", "", 401, ""},
		{here, "GET http://localhost/", "Cookie: millrace_session=guess", 401, ""},
		{here, "GET http://alice:wrong@localhost/v1/x", "", 401, ""},
		{here, "GET http://alice:right@localhost/v1/x", "", 200, "User:alice at 127.0.0.1"},
		{elsewhere, "GET https://alice:right@node/", "", 200, "User:alice at 192.0.2.1"},
		{elsewhere, "GET https://node/v1/x", "Authorization: Bearer valid", 200, "User:admin"},
		{elsewhere, "GET http://alice:right@node/v1/x", "", 403, "need TLS"},
		{elsewhere, "GET http://node/login", "", 403, "need TLS"},
		{elsewhere, "POST http://node/login username=alice&password=right", "", 403, "need TLS"},
		{elsewhere, "POST https://node/login username=alice&password=wrong", "", 401, "not valid"},
		{elsewhere, "POST https://node/login token=valid", "", 303, ""},
	})
}

func TestOtherSitesCannotUseABrowser(t *testing.T) {
	s := newSite(t, Options{RequiresLogin: true})
	s.check(t, []exchange{
		{here, "GET http://alice:right@evil.example.org/", "", 403, "http.allowed.hosts"},
		{here, "GET http://alice:right@node.:9644/", "", 200, ""},
		{here, "POST http://alice:right@localhost/v1/x", "Sec-Fetch-Site: cross-site", 403, "other sites"},
		{here, "POST http://alice:right@localhost/v1/x", "Origin: http://localhost:8080", 403, "other sites"},
		{here, "POST http://alice:right@localhost/v1/x", "Origin: null", 403, "other sites"},
		{here, "POST http://alice:right@localhost/v1/x", "Sec-Fetch-Site: same-origin", 200, ""},
		{here, "GET http://alice:right@localhost/v1/x", "Sec-Fetch-Site: same-site", 403, "other sites"},
		{here, "POST http://localhost/login username=mallory&password=right", "Origin: http://evil.example.org", 403, "other sites"},
	})
	link := s.do(here, "GET http://alice:right@localhost/", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document")
	if link.Code != 200 || !strings.Contains(link.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Errorf("a link from another site: %d %v", link.Code, link.Header())
	}
	for next, want := range map[string]string{
		"/topics%3Fq=a": "/topics?q=a", "//evil": "/", "https://evil": "/", `/\evil`: "/", `/a/../\evil`: "/", "/%09/evil": "/",
	} {
		if got := s.do(here, "POST http://localhost/login username=a&password=right&next="+next).Header().Get("Location"); got != want {
			t.Errorf("next=%s leads to %q, want %q", next, got, want)
		}
	}
}

func TestASessionLastsUntilLogout(t *testing.T) {
	s := newSite(t, Options{RequiresLogin: true})
	cookies := s.do(elsewhere, "POST https://node/login username=alice&password=right").Result().Cookies()
	if len(cookies) != 1 || !cookies[0].HttpOnly || !cookies[0].Secure || cookies[0].SameSite != http.SameSiteStrictMode {
		t.Fatalf("cookies: %v", cookies)
	}
	cookie := "Cookie: " + cookies[0].Name + "=" + cookies[0].Value
	s.check(t, []exchange{
		{elsewhere, "GET https://node/", cookie, 200, "User:alice"},
		{elsewhere, "GET https://node/logout", cookie, 405, ""},
		{elsewhere, "POST https://node/logout", cookie, 303, ""},
		{elsewhere, "GET https://node/", cookie, 401, ""},
	})
	if to := s.do(here, "GET http://localhost/", "HX-Request: true", "HX-Current-URL: http://localhost/groups").Header().Get("HX-Redirect"); to != "/login?next=%2Fgroups" {
		t.Errorf("htmx is sent to %q", to)
	}
}

func TestAPanicOfAHandlerIsAnswered(t *testing.T) {
	newSite(t, Options{}).check(t, []exchange{
		{here, "GET http://localhost/v1/panic", "", 500, `"code":"INTERNAL"`},
		{here, "GET http://localhost/metrics", "", 200, `millrace_http_requests_total{code="500",handler="api"} 1`},
	})
}
