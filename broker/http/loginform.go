package http

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"millrace/broker/http/login"
	"millrace/broker/http/proxy"
)

const (
	loginPath  = "/login"
	logoutPath = "/logout"
)

// loginForm starts and ends the sessions of the console.
type loginForm struct{ *Options }

// routes returns the handler of the paths that need no login. static serves the console's files.
func (f loginForm) routes(static http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /static/", static)
	if !f.RequiresLogin && f.VisitorPassword == "" {
		mux.Handle("/", http.RedirectHandler("/", http.StatusSeeOther))
		return mux
	}
	mux.HandleFunc("GET "+loginPath, f.show)
	mux.HandleFunc("POST "+loginPath, f.logIn)
	mux.HandleFunc("POST "+logoutPath, f.logOut)
	return mux
}

func (f loginForm) show(w http.ResponseWriter, r *http.Request) {
	page := login.Page{Next: localPath(r.FormValue("next")), Visitor: f.VisitorPassword != "", Provider: f.Provider != nil}
	if page.Visitor {
		page.User = VisitorUser
	}
	f.WriteLogin(w, r, http.StatusOK, page)
}

func (f loginForm) logIn(w http.ResponseWriter, r *http.Request) {
	page := login.Page{Next: localPath(r.PostFormValue("next")), User: r.PostFormValue("username")}
	secret := login.Secret{Token: strings.TrimSpace(r.PostFormValue("token"))}
	if secret.Token == "" {
		secret.User, secret.Password = page.User, r.PostFormValue("password")
	}
	if err := f.logins.StartSession(w, r, secret); err != nil {
		f.refuse(w, r, page, err)
		return
	}
	w.Header().Set("Location", page.Next) // http.Redirect would clean the path, which can make it begin with "/\"
	w.WriteHeader(http.StatusSeeOther)
}

// refuse shows the form with an error.
func (f loginForm) refuse(w http.ResponseWriter, r *http.Request, page login.Page, err error) {
	status, _ := statusOf(w.Header(), err)
	page.Error = strings.ToUpper(err.Error()[:1]) + err.Error()[1:] + "."
	page.Visitor, page.Provider = f.VisitorPassword != "", f.Provider != nil
	f.WriteLogin(w, r, status, page)
}

func (f loginForm) logOut(w http.ResponseWriter, r *http.Request) {
	if err := f.logins.EndSession(w, r); err != nil {
		f.refuse(w, r, login.Page{Next: "/"}, err)
		return
	}
	http.Redirect(w, r, loginPath, http.StatusSeeOther)
}

// localPath returns next if a browser takes it for a path of this server that stays below a prefix, and otherwise the root.
func localPath(next string) string {
	u, err := url.Parse(next)
	if err != nil || !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.ContainsAny(next, `\ `) ||
		slices.Contains(strings.Split(u.Path, "/"), "..") {
		return "/"
	}
	return next
}

// refuseAsPage sends a browser without a login to the form.
func refuseAsPage(w http.ResponseWriter, r *http.Request, err error) {
	form := func(next string) string { return loginPath + "?" + url.Values{"next": {next}}.Encode() }
	switch {
	case err != login.ErrMissing:
	case r.Header.Get("HX-Request") != "":
		// htmx would follow a redirect itself, and put the form inside the page.
		if page, err := url.Parse(r.Header.Get("HX-Current-URL")); err == nil {
			w.Header().Set("HX-Redirect", form(strings.TrimPrefix(page.RequestURI(), proxy.Of(r).Prefix)))
		}
	case !strings.Contains(r.Header.Get("Accept"), "text/html"):
	case r.Method == http.MethodGet:
		http.Redirect(w, r, form(r.URL.RequestURI()), http.StatusSeeOther)
		return
	default:
		http.Redirect(w, r, loginPath, http.StatusSeeOther)
		return
	}
	refuseAsText(w, r, err)
}
