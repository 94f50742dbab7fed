package consoletest

import (
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"millrace/broker"
	"millrace/broker/brokertest"
	"millrace/tools/web"
	"millrace/tools/web/console/ui"
)

// timeout is far longer than any wait should take, so that a busy machine fails no test.
const timeout = time.Minute

// Visitor is one user of one node's console.
type Visitor struct {
	t         testing.TB
	broker    *broker.Broker
	principal string
	handler   http.Handler
}

// Visit returns a visitor who has logged in as a principal such as User:alice, or not at all for User:ANONYMOUS.
func Visit(t testing.TB, b *broker.Broker, principal string) *Visitor {
	return &Visitor{t, b, principal, web.Console(ui.Site{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})}
}

// Page is a response.
type Page struct {
	Status int
	Header http.Header
	HTML   string
	Text   string // the main content without markup, with single spaces

	t testing.TB
}

// Get requests a path.
func (v *Visitor) Get(path string) Page { return v.do(httptest.NewRequest(http.MethodGet, path, nil)) }

// Post sends a form, given as pairs of a name and a value, and follows a redirect.
func (v *Visitor) Post(path string, pairs ...string) Page {
	form := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		form.Add(pairs[i], pairs[i+1])
	}
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return v.do(r)
}

// Await requests a path until the page has all the texts.
func (v *Visitor) Await(path string, texts ...string) Page {
	v.t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(100 * time.Millisecond) {
		if p := v.Get(path); p.Status == http.StatusOK && p.missing(texts) == "" || time.Now().After(deadline) {
			return p.Want(http.StatusOK, texts...)
		}
	}
}

var (
	outsideMain = regexp.MustCompile(`(?s)^.*<main[^>]*>|</main>.*$`)
	tags        = regexp.MustCompile(`<[^>]*>`)
)

func (v *Visitor) do(r *http.Request) Page {
	w := httptest.NewRecorder()
	ctx, end := brokertest.Request(v.t, v.broker, v.principal)
	v.handler.ServeHTTP(w, r.WithContext(ctx))
	end()
	if w.Code == http.StatusSeeOther {
		next := httptest.NewRequest(http.MethodGet, w.Header().Get("Location"), nil)
		for _, cookie := range w.Result().Cookies() {
			next.AddCookie(cookie)
		}
		return v.do(next)
	}
	text := html.UnescapeString(tags.ReplaceAllString(outsideMain.ReplaceAllString(w.Body.String(), ""), " "))
	return Page{w.Code, w.Header(), w.Body.String(), strings.Join(strings.Fields(text), " "), v.t}
}

// Want fails the test unless the page has the status and all the texts.
func (p Page) Want(status int, texts ...string) Page {
	p.t.Helper()
	if missing := p.missing(texts); p.Status != status || missing != "" {
		p.t.Fatalf("got status %d, want %d and the text %q in: %s", p.Status, status, missing, p.Text)
	}
	return p
}

// Without fails the test if the page's markup has one of the texts.
func (p Page) Without(texts ...string) Page {
	p.t.Helper()
	for _, text := range texts {
		if strings.Contains(p.HTML, text) {
			p.t.Fatalf("got the text %q in: %s", text, p.Text)
		}
	}
	return p
}

// Find returns what the group of a regular expression first matches in the markup, without HTML escapes.
func (p Page) Find(pattern string) string {
	p.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(p.HTML)
	if match == nil {
		p.t.Fatalf("nothing matches %s in: %s", pattern, p.Text)
	}
	return html.UnescapeString(match[1])
}

var headings = regexp.MustCompile(`<a class="sort" id="([^"]*)" href="([^"]*)"`)

// EachOrder follows the link of each heading of the page, and fails the test unless the next page is sorted by that column.
func (p Page) EachOrder(v *Visitor) {
	p.t.Helper()
	p.Find(headings.String())
	for _, heading := range headings.FindAllStringSubmatch(p.HTML, -1) {
		v.Get(html.UnescapeString(heading[2])).Want(http.StatusOK).Find(`aria-sort="(\w+)"><a class="sort" id="` + heading[1] + `"`)
	}
}

func (p Page) missing(texts []string) string {
	for _, text := range texts {
		if !strings.Contains(p.Text, text) {
			return text
		}
	}
	return ""
}
