package config

import (
	"errors"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"time"

	"millrace/net/sasl"
	"millrace/net/tlsconf"
)

const (
	publicURLKey  = "http.public.url"
	oidcIssuerKey = "http.oidc.issuer.url"
)

// isPathPrefix accepts the paths that need no escaping in a URL, a cookie, HTML or YAML, and that a browser does not shorten.
var isPathPrefix = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*/?$`).MatchString

func parseWebURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil || strings.ContainsAny(text, "?#") {
		return nil, errors.New("must be an http or https URL without a user and a query")
	}
	return u, nil
}

func publicURLOrEmpty(o *Option, v any) error {
	switch u, err := parseWebURL(v.(string)); {
	case v.(string) == "":
	case err != nil:
		return refuse(o, v, err.Error())
	case !isPathPrefix(u.EscapedPath()):
		return refuse(o, v, "the path may have only letters, digits and the characters / - _ . ~")
	}
	return nil
}

func parseNetwork(text string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(text); err == nil {
		return a.Unmap().Prefix(a.Unmap().BitLen())
	}
	return netip.ParsePrefix(text)
}

// HTTPPublicURL returns http.public.url without a default port and a final slash, or nil.
func (b *Broker) HTTPPublicURL() *url.URL {
	u, err := parseWebURL(b.str(publicURLKey))
	if err != nil {
		return nil
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return &url.URL{Scheme: u.Scheme, Host: strings.ToLower(strings.TrimSuffix(u.Host, defaultPort)), Path: strings.TrimSuffix(u.Path, "/")}
}

// HTTPTrustedProxies returns the networks whose X-Forwarded-For headers are believed.
func (b *Broker) HTTPTrustedProxies() (networks []netip.Prefix) {
	for _, text := range b.list("http.trusted.proxies") {
		network, _ := parseNetwork(text) // checkHTTPProxy refuses an invalid one
		networks = append(networks, network)
	}
	return networks
}

// OIDC is the console's client at an OpenID Connect provider.
type OIDC struct {
	ClientID, ClientSecret string
	Scopes                 []string
	Token                  sasl.OAuthOptions // without the keys and the audience
}

// HTTPUsesOIDC reports whether the console has single sign-on.
func (b *Broker) HTTPUsesOIDC() bool { return b.str(oidcIssuerKey) != "" }

// OIDC returns the settings of single sign-on.
func (b *Broker) OIDC() OIDC {
	const prefix = "sasl.oauthbearer."
	l, scopes := b.OnListener(HTTPListener), b.list("http.oidc.scopes")
	return OIDC{ClientID: b.str("http.oidc.client.id"), ClientSecret: b.str("http.oidc.client.secret"), Scopes: scopes, Token: sasl.OAuthOptions{
		Issuer: b.str(oidcIssuerKey), SubjectClaim: l.String(prefix + "sub.claim.name"), RolesClaim: l.String(prefix + "roles.claim.name"),
		ClockSkew: time.Duration(l.Int(prefix+"clock.skew.seconds")) * time.Second,
		KeysTLS:   tlsconf.Settings{Truststore: tlsconf.Store{Location: b.str("http.oidc.truststore.location")}},
	}}
}

// isConfidential reports whether no network can read the traffic to a URL.
func isConfidential(u *url.URL) bool {
	a, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Hostname() == "localhost" || a.IsLoopback()
}

func (b *Broker) checkHTTPProxy() error {
	for _, network := range b.HTTPTrustedProxies() {
		if network.Bits() <= 0 {
			return b.Invalid("http.trusted.proxies", "must list IP addresses or networks such as 10.0.1.0/24, and not all addresses")
		}
	}
	if !b.HTTPUsesOIDC() {
		return nil
	}
	switch issuer, err := parseWebURL(b.str(oidcIssuerKey)); {
	case err != nil || !isConfidential(issuer):
		return b.Invalid(oidcIssuerKey, "must be an https URL without a user and a query")
	case b.str("http.oidc.client.id") == "":
		return Refusal(oidcIssuerKey + " needs http.oidc.client.id")
	case b.HTTPPublicURL() == nil || !isConfidential(b.HTTPPublicURL()):
		return Refusal(oidcIssuerKey + " needs an https URL in " + publicURLKey + ", to which the provider sends users back")
	}
	return nil
}
