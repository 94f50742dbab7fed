package http

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"millrace/broker/http/login"
	"millrace/broker/http/proxy"
)

const (
	providerPath = "/login/oidc"
	// CallbackPath is where the OpenID Connect provider sends a browser back to.
	CallbackPath = providerPath + "/callback"

	providerLoginSeconds = 600
	maxNextBytes         = 2000 // browsers drop a cookie of more than 4 KiB
)

var errProviderRefused = errors.New("single sign-on has failed; try again, or see the node's log for the reason")

// providerRoutes returns the handler of the logins at an OpenID Connect provider.
func (f loginForm) providerRoutes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+providerPath, f.goToProvider)
	mux.HandleFunc("GET "+CallbackPath, f.returnFromProvider)
	return mux
}

// providerCookie holds the secret of package oidc and the path to open afterwards. The browser must send it when it comes
// from the provider's site.
func providerCookie(r *http.Request, value string, maxAgeSeconds int) *http.Cookie {
	c := login.Cookie(r, "millrace_oidc")
	c.Value, c.MaxAge, c.SameSite = value, maxAgeSeconds, http.SameSiteLaxMode
	return c
}

func (f loginForm) goToProvider(w http.ResponseWriter, r *http.Request) {
	secret, next := rand.Text(), localPath(r.FormValue("next"))
	if len(next) > maxNextBytes {
		next = "/"
	}
	if proxy.Of(r).Public == nil { // the cookie must be that of the address to which the provider returns
		http.Redirect(w, r, f.Proxy.URL.String()+loginPath+"?"+url.Values{"next": {next}}.Encode(), http.StatusSeeOther)
		return
	}
	page, err := f.Provider.Begin(r.Context(), secret)
	if err != nil {
		f.refuse(w, r, login.Page{Next: next}, err)
		return
	}
	http.SetCookie(w, providerCookie(r, secret+"."+base64.RawURLEncoding.EncodeToString([]byte(next)), providerLoginSeconds))
	http.Redirect(w, r, page, http.StatusSeeOther)
}

func (f loginForm) returnFromProvider(w http.ResponseWriter, r *http.Request) {
	var secret, encoded string
	used := providerCookie(r, "", -1)
	if c, err := r.Cookie(used.Name); err == nil {
		secret, encoded, _ = strings.Cut(c.Value, ".")
	}
	next, _ := base64.RawURLEncoding.DecodeString(encoded) // localPath replaces what is not a path
	page := login.Page{Next: localPath(string(next))}
	http.SetCookie(w, used)
	w.Header().Set("Referrer-Policy", "strict-origin") // the address has the code
	err := f.logins.StartProviderSession(w, r, func() (login.Login, error) {
		return f.Provider.Finish(r.Context(), login.Address(r), secret, r.URL.Query())
	})
	if err == login.ErrInvalid || err == login.ErrMissing {
		err = errProviderRefused
	}
	if err != nil {
		f.refuse(w, r, page, err)
		return
	}
	// After a redirect, the request would still count as one from the provider's site, and so lack the session's cookie.
	w.Header().Set("Refresh", "0; url="+proxy.Of(r).Prefix+page.Next)
	page.Done = true
	f.WriteLogin(w, r, http.StatusOK, page)
}
