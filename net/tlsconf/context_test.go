package tlsconf

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"millrace/net/certs"
	"millrace/net/certs/certstest"
)

func mustLoad(t testing.TB, s Settings) *Context {
	t.Helper()
	c, err := Load(s)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// connect makes a handshake and returns the client's principal, or the errors of both sides.
func connect(server *Context, client *tls.Config) (principal string, err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer ln.Close()
	clientErr := make(chan error, 1)
	go func() {
		c, err := tls.Dial("tcp", ln.Addr().String(), client)
		if err == nil {
			_, err = io.ReadAll(c)
			_ = c.Close()
		}
		clientErr <- err
	}()
	nc, err := ln.Accept()
	if err != nil {
		return "", err
	}
	c := tls.Server(nc, server.Server())
	if err = c.Handshake(); err == nil {
		principal, err = server.Principal(c.ConnectionState())
	}
	_ = c.Close()
	return principal, errors.Join(err, <-clientErr)
}

func serverSettings(ca *certstest.Authority, clientAuth string) Settings {
	return Settings{Keystore: Store{Location: ca.Node("node").File}, Truststore: Store{Location: ca.File}, ClientAuth: clientAuth}
}

func TestClientAuth(t *testing.T) {
	const refused = "refused"
	ca := certstest.New(t)
	expired := ca.Identity(certs.Request{Subject: pkix.Name{CommonName: "alice"}, NotAfter: time.Now().Add(-time.Minute)})
	clients := []*tls.Config{
		ca.ClientConfig(), ca.ClientConfig(ca.Client("alice")), ca.ClientConfig(certstest.New(t).Client("alice")), ca.ClientConfig(expired),
	}
	for mode, want := range map[string][]string{
		// no certificate, a valid one, one from another authority of the same name, an expired one
		"none":      {"", "", "", ""},
		"requested": {"", "CN=alice", refused, refused},
		"required":  {refused, "CN=alice", refused, refused},
	} {
		server := mustLoad(t, serverSettings(ca, mode))
		for i, client := range clients {
			got, err := connect(server, client)
			if err != nil {
				got = refused
			}
			if got != want[i] {
				t.Errorf("%s, client %d: got %q, %v; want %q", mode, i, got, err, want[i])
			}
		}
	}
}

func TestSkippingTheHostNameStillChecksTheAuthority(t *testing.T) {
	ca := certstest.New(t)
	server := mustLoad(t, serverSettings(ca, "none"))
	for _, c := range []struct {
		algorithm, trusted, host string
		ok                       bool
	}{
		{"https", ca.File, "localhost", true}, {"https", ca.File, "other.example", false},
		{"", ca.File, "other.example", true}, {"", certstest.New(t).File, "localhost", false},
	} {
		props := map[string]string{"ssl.endpoint.identification.algorithm": c.algorithm, "ssl.truststore.location": c.trusted}
		client := mustLoad(t, FromProperties(func(key string) (string, bool) { v, ok := props[key]; return v, ok }))
		if _, err := connect(server, client.Client(c.host)); (err == nil) != c.ok {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// GO-2024-2850: configured restrictions must hold in every handshake, also after a reload.
func TestProtocolsAndCipherSuitesAreEnforced(t *testing.T) {
	const strong, weak = tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA
	ca := certstest.New(t)
	for _, c := range []struct {
		protocols, suites string
		version, suite    uint16
		ok                bool
	}{
		{"", tls.CipherSuiteName(strong), tls.VersionTLS12, strong, true},
		{"", tls.CipherSuiteName(strong), tls.VersionTLS12, weak, false},
		{"", tls.CipherSuiteName(strong), tls.VersionTLS13, strong, false},
		{"", "TLS_AES_128_GCM_SHA256 TLS_CHACHA20_POLY1305_SHA256", tls.VersionTLS13, strong, true},
		{"", "TLS_AES_128_GCM_SHA256", tls.VersionTLS12, strong, false},
		{"TLSv1.3", "", tls.VersionTLS12, strong, false},
		{"TLSv1.2", "", tls.VersionTLS13, strong, false},
		{"TLSv1.1 TLSv1.2", "", tls.VersionTLS11, weak, false},
	} {
		s := serverSettings(ca, "none")
		s.Protocols, s.CipherSuites = strings.Fields(c.protocols), strings.Fields(c.suites)
		server := mustLoad(t, s)
		write(t, s.Keystore.Location, string(ca.Node("next").Bundle()))
		if changed, err := server.Reload(); !changed {
			t.Fatal(err)
		}
		client := ca.ClientConfig()
		client.MinVersion, client.MaxVersion, client.CipherSuites = c.version, c.version, []uint16{c.suite}
		if _, err := connect(server, client); (err == nil) != c.ok {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestReloadKeepsTheOldFilesUntilTheNewOnesAreUsable(t *testing.T) {
	old, next := certstest.New(t), certstest.New(t)
	s := serverSettings(old, "required")
	server := mustLoad(t, s)
	oldClient := old.ClientConfig(old.Client("alice"))
	oldClient.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	if changed, err := server.Reload(); changed || err != nil {
		t.Fatalf("without a change: %v, %v", changed, err)
	}

	write(t, s.Truststore.Location, string(next.CertPEM))
	node := next.Node("node")
	bundle := string(node.Bundle())
	for _, broken := range []string{"", bundle[:len(bundle)-40], bundle + "-----BEGIN CERT", string(node.CertPEM) + string(old.Node("other").KeyPEM), "removed"} {
		write(t, s.Keystore.Location, broken)
		if broken == "removed" {
			_ = os.Remove(s.Keystore.Location)
		}
		if changed, err := server.Reload(); changed || err == nil || !strings.Contains(err.Error(), s.Keystore.Location) {
			t.Errorf("%.30q: %v, %v", broken, changed, err)
		}
		if _, err := connect(server, oldClient); err != nil {
			t.Errorf("%.30q: %v", broken, err)
		}
	}

	write(t, s.Keystore.Location, bundle)
	if changed, err := server.Reload(); !changed {
		t.Fatal(err)
	}
	if _, err := connect(server, next.ClientConfig(next.Client("alice"))); err != nil {
		t.Error(err)
	}
	oldClient.InsecureSkipVerify = true
	if _, err := connect(server, oldClient); err == nil {
		t.Error("a certificate from the removed authority is still accepted")
	}
}
