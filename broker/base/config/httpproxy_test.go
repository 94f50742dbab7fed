package config

import "testing"

func TestUnsafeProxyAndProviderConfigsAreRefused(t *testing.T) {
	valid := func() map[string]string {
		return map[string]string{publicURLKey: "https://Example.com:443/a/kafka/", oidcIssuerKey: "https://login.example.com", "http.oidc.client.id": "id"}
	}
	b := &Broker{static: valid()}
	if err := b.checkHTTPProxy(); err != nil || b.HTTPPublicURL().String() != "https://example.com/a/kafka" {
		t.Errorf("got %v and %v", b.HTTPPublicURL(), err)
	}
	for _, c := range [][2]string{
		{publicURLKey, ""}, {publicURLKey, "http://example.com"}, {oidcIssuerKey, "http://login.example.com"}, {"http.oidc.client.id", ""},
		{"http.trusted.proxies", "0.0.0.0/0"}, {"http.trusted.proxies", "proxy.example.com"},
	} {
		b := &Broker{static: valid()}
		b.static[c[0]] = c[1]
		if b.checkHTTPProxy() == nil {
			t.Errorf("%s=%s is accepted", c[0], c[1])
		}
	}
	for _, text := range []string{"/kafka", "https://a//b", "https://a/../b", `https://a/"b`, "https://a/b;c", "https://a/?b", "https://u:p@a/"} {
		if publicURLOrEmpty(core.BrokerOption(publicURLKey), text) == nil {
			t.Errorf("the public URL %s is accepted", text)
		}
	}
}
