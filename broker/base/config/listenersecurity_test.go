package config

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func securedListeners(more map[string]string) map[string]string {
	props := map[string]string{
		"listeners":                      "OUTER://127.0.0.1:1,SSL://127.0.0.1:2,PLAINTEXT://127.0.0.1:3",
		"listener.security.protocol.map": "outer:sasl_ssl,SSL:SSL,PLAINTEXT:PLAINTEXT",
		"sasl.enabled.mechanisms":        "SCRAM-SHA-512",
		"ssl.keystore.location":          "all.pem", "listener.name.outer.ssl.keystore.location": "outer.pem",
		"ssl.keystore.password": "secret", "ssl.client.auth": "required",
	}
	maps.Copy(props, more)
	return props
}

func TestAListenerOverridesTLSConfigs(t *testing.T) {
	b, warnings, err := core.Load(securedListeners(map[string]string{"security.inter.broker.protocol": "SSL",
		"listener.name.outter.ssl.client.auth": "required"}))
	if err != nil {
		t.Fatal(err)
	}
	if s := b.OnListener("SSL").TLS(); s.Keystore.Location != "all.pem" || s.ClientAuth != "required" || s.SkipHostnameCheck {
		t.Errorf("SSL: %+v", s)
	}
	if s := b.OnListener("OUTER").TLS(); s.Keystore.Location != "outer.pem" || s.Keystore.Password != "secret" || s.ClientAuth != "" {
		t.Errorf("OUTER: %+v", s)
	}
	if b.Cluster.InterBrokerListener != "SSL" {
		t.Errorf("the inter-broker listener is %s", b.Cluster.InterBrokerListener)
	}
	for _, key := range []string{"listener.name.outer.ssl.client.auth", "listener.name.outter.ssl.client.auth"} {
		if !strings.Contains(fmt.Sprint(warnings), key) {
			t.Errorf("no warning mentions %s: %v", key, warnings)
		}
	}
}

func TestTLSConfigsThatWouldBeIgnoredStopTheStart(t *testing.T) {
	for key, value := range map[string]string{
		"listener.name.OUTER.ssl.client.auth":   "required",
		"security.inter.broker.protocol":        "SASL_PLAINTEXT",
		"ssl.keystore.type":                     "PKCS11",
		"ssl.endpoint.identification.algorithm": "ldaps",
		"listener.name.ssl.ssl.client.auth":     "yes",
	} {
		if _, _, err := core.Load(securedListeners(map[string]string{key: value})); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s=%s: got %v", key, value, err)
		}
	}
}

// CVE-2024-31141 and CVE-2025-27817: a client must not make a node read a file.
func TestDynamicConfigsCannotChangeTLS(t *testing.T) {
	b := mustLoad(t, securedListeners(nil))
	for _, c := range []struct {
		key, value string
		accepted   bool
	}{
		{"listener.name.outer.ssl.keystore.location", "outer.pem", true},
		{"listener.name.ssl.ssl.keystore.location", "all.pem", true},
		{"listener.name.outer.ssl.keystore.location", "/etc/shadow", false},
		{"listener.name.ssl.ssl.truststore.location", "/tmp/mine.pem", false},
		{"listener.name.ssl.ssl.keystore.password", "secret", false},
		{"ssl.client.auth", "none", false},
	} {
		change := map[string]string{c.key: c.value}
		if err := b.ValidateDynamic(change, true); (err == nil) != c.accepted {
			t.Errorf("%s=%s: got %v", c.key, c.value, err)
		}
		// The controller validates with its own static configuration, so a node may still be sent such a value.
		altered, err := b.WithDynamic(change, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"SSL", "OUTER"} {
			if got, want := fmt.Sprint(altered.OnListener(name).TLS()), fmt.Sprint(b.OnListener(name).TLS()); got != want {
				t.Errorf("%s=%s changed listener %s to %s", c.key, c.value, name, got)
			}
		}
	}
}
