package main

import (
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"millrace/bench/load/launch"
	"millrace/net/certs"
)

const (
	// The offsets of the secured listeners from a node's plaintext port.
	tlsOffset, saslOffset = 1, 2
	// cipherSuite is the suite that bench/loadgen insists on.
	cipherSuite = "TLS_AES_128_GCM_SHA256"
	// The users of the SASL listener, who have the same password.
	tenant, neighbour = "tenant", "neighbour"
	userPassword      = "bench"
)

// securedListeners are a TLS listener and a SASL PLAIN listener without TLS, beside a node's plaintext listener.
type securedListeners struct{ caFile, keystore string }

// newSecuredListeners writes the certificates to dir, which is an absolute path.
func newSecuredListeners(dir string) (l securedListeners, err error) {
	expires := time.Now().Add(24 * time.Hour)
	ca, err := certs.NewAuthority("bench authority", expires)
	if err != nil {
		return l, err
	}
	node, err := ca.Issue(certs.Request{Subject: pkix.Name{CommonName: "node"}, Hosts: []string{"127.0.0.1"}, NotAfter: expires})
	if err != nil {
		return l, err
	}
	l = securedListeners{filepath.Join(dir, "ca.pem"), filepath.Join(dir, "node.pem")}
	return l, errors.Join(os.WriteFile(l.caFile, ca.CertPEM, 0o600), os.WriteFile(l.keystore, node.Bundle(), 0o600))
}

// settings returns the configs of a node whose plaintext listener has the given port.
func (l securedListeners) settings(contender string, port int) []string {
	listeners := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,SSL://127.0.0.1:%d,SASL_PLAINTEXT://127.0.0.1:%d", port, port+tlsOffset, port+saslOffset)
	sets := []string{
		"advertised.listeners=" + listeners,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + l.keystore, "sasl.enabled.mechanisms=PLAIN",
		fmt.Sprintf("listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule "+
			"required user_%s=%q user_%s=%[2]q;", tenant, userPassword, neighbour),
	}
	if contender == rival { // Kafka prefers AES-256, and a single Millrace node needs no controller listener
		listeners += fmt.Sprint(",CONTROLLER://127.0.0.1:", port+launch.ControllerOffset)
		sets = append(sets, "ssl.cipher.suites="+cipherSuite)
	}
	return append(sets, "listeners="+listeners)
}

// overTLS returns p as its TLS clients see it.
func (l securedListeners) overTLS(p *peer) *peer { return p.through(tlsOffset, "--ca", l.caFile) }

// asUser returns p as a user of its SASL listener sees it.
func asUser(p *peer, user string) *peer {
	return p.through(saslOffset, "--user", user, "--password", userPassword)
}

// through returns a copy of p whose load clients use the port at the given offset, with the given flags.
func (p *peer) through(offset int, loginFlags ...string) *peer {
	view := *p
	view.addr, view.loginFlags = fmt.Sprint("127.0.0.1:", p.port+offset), loginFlags
	return &view
}
