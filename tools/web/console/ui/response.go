package ui

import (
	"cmp"
	"encoding/json"
	"html/template"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"millrace/broker/base/metrics/condition"
	"millrace/broker/http/login"
	"millrace/broker/http/proxy"
)

// Response is a Page, a Fragment, a Redirect, JSON or a Stream.
type Response interface {
	// write returns an error only if it has written nothing.
	write(http.ResponseWriter, *Request) error
}

// Page is a view inside the layout.
type Page struct {
	Title       string
	Breadcrumbs []Link // the pages above this one
	View        View
	Data        any      // the view's dot
	Status      int      // 200 if zero
	Live        []string // the IDs of the elements that refresh themselves; a plot must not be inside one
}

// frame is the dot of the layout.
type frame struct {
	Page
	*Site
	Content      template.HTML
	Section      string
	Theme, Flash string
	Refresh      string         // selects the live elements
	Unready      condition.List // of this node
	Offline      string         // names the partitions without a leader
	User         string
	CanLogOut    bool
}

func (p Page) write(w http.ResponseWriter, r *Request) (err error) {
	f := frame{Page: p, Site: r.site, Section: r.site.section(r.URL.Path), Theme: theme(r.Request), Flash: takeFlash(w, r.Request)}
	if r.Caller().Principal.Authenticated() {
		f.User = r.User()
	}
	f.CanLogOut = r.Caller().Session // a session with the generated password is anonymous
	if f.Unready = r.Caller().Unready(); len(f.Unready) == 0 {
		f.Offline = r.Caller().Offline(r.Context()).String()
	}
	if len(p.Live) > 0 && r.Method == http.MethodGet {
		f.Refresh = "#" + strings.Join(p.Live, ",#") + ",#banner"
	}
	if f.Content, err = p.View.Render(p.Data); err != nil {
		return err
	}
	return writeView(w, r.Request, cmp.Or(p.Status, http.StatusOK), kit.View("layout.html"), f)
}

// Fragment is a view without the layout, for htmx to insert.
type Fragment struct {
	View View
	Data any
}

func (f Fragment) write(w http.ResponseWriter, r *Request) error {
	return writeView(w, r.Request, http.StatusOK, f.View, f.Data)
}

// pathAttribute matches the start of an attribute that holds a path of the console. It cannot match the text of a record or a
// name, in which templates escape every quote.
var pathAttribute = regexp.MustCompile(`\s(?:href|src|action|formaction|hx-get|hx-post|data-src)="/`)

// withPrefix puts the path prefix of a proxy before every path in html, so that no page has to know of it.
func withPrefix(html, prefix string) string {
	if prefix == "" {
		return html
	}
	return pathAttribute.ReplaceAllStringFunc(html, func(start string) string { return start + prefix[1:] + "/" })
}

func writeView(w http.ResponseWriter, r *http.Request, status int, view View, data any) error {
	html, err := view.Render(data)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	w.Write([]byte(withPrefix(string(html), proxy.Of(r).Prefix)))
	return nil
}

// Redirect ends an action that has succeeded.
type Redirect struct {
	URL   string
	Flash string // shown once, at the top of the next page
}

const (
	flashCookie   = "millrace_flash"
	themeCookie   = "millrace_theme" // set by console.js
	maxFlashBytes = 1000             // browsers drop a cookie of more than 4 KiB, and escaping may triple the length
)

func (d Redirect) write(w http.ResponseWriter, r *Request) error {
	if d.Flash != "" {
		setFlash(w, r.Request, url.QueryEscape(d.Flash[:min(len(d.Flash), maxFlashBytes)]), 60)
	}
	http.Redirect(w, r.Request, d.URL, http.StatusSeeOther)
	return nil
}

func setFlash(w http.ResponseWriter, r *http.Request, value string, maxAgeSeconds int) {
	path := proxy.Of(r).Prefix + "/"
	http.SetCookie(w, &http.Cookie{Name: flashCookie, Value: value, Path: path, MaxAge: maxAgeSeconds, HttpOnly: true, SameSite: http.SameSiteStrictMode})
}

func takeFlash(w http.ResponseWriter, r *http.Request) string {
	cookie, err := r.Cookie(flashCookie)
	if err != nil || r.Header.Get("HX-Request") != "" {
		return ""
	}
	setFlash(w, r, "", -1)
	text, _ := url.QueryUnescape(cookie.Value)
	return text
}

// theme returns the theme that the user has chosen, or "" for that of the system.
func theme(r *http.Request) string {
	if cookie, err := r.Cookie(themeCookie); err == nil && (cookie.Value == "light" || cookie.Value == "dark") {
		return cookie.Value
	}
	return ""
}

// JSON is data for a script.
type JSON struct{ Value any }

func (j JSON) write(w http.ResponseWriter, _ *Request) error {
	body, err := json.Marshal(j.Value)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Write(body)
	return nil
}

// Stream writes its own headers and body.
type Stream func(http.ResponseWriter)

func (s Stream) write(w http.ResponseWriter, _ *Request) error {
	s(w)
	return nil
}

// WriteLogin writes the login page.
func WriteLogin(w http.ResponseWriter, r *http.Request, status int, page login.Page) {
	w.Header().Set("Cache-Control", "no-store")
	if err := writeView(w, r, status, kit.View("login.html"), frame{Page: Page{Title: "Log in", Data: page}, Theme: theme(r)}); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
