package certs

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"millrace/net/textfile"
)

// clockSkew is how long before its creation a certificate is valid, so that a machine with a late clock accepts it.
const clockSkew = time.Hour

// Pair is a certificate with its private key.
type Pair struct {
	CertPEM []byte
	KeyPEM  []byte
	TLS     tls.Certificate // the same, parsed; Leaf is set
}

// ParsePair reads a certificate and its key. Both arguments may be the same bundle.
func ParsePair(certPEM, keyPEM []byte) (Pair, error) {
	certText, certErr := textfile.Decode(string(certPEM))
	keyText, keyErr := textfile.Decode(string(keyPEM))
	if err := cmp.Or(certErr, keyErr); err != nil {
		return Pair{}, err
	}
	certPEM, keyPEM = []byte(certText), []byte(keyText)
	parsed, err := tls.X509KeyPair(certPEM, keyPEM)
	return Pair{certPEM, keyPEM, parsed}, err
}

// Bundle returns the key followed by the certificate, which is Kafka's key store of type PEM.
func (p Pair) Bundle() []byte { return slices.Concat(p.KeyPEM, p.CertPEM) }

// Authority issues certificates.
type Authority struct{ Pair }

// NewAuthority returns a self-signed authority that cannot have subordinate authorities.
func NewAuthority(name string, notAfter time.Time) (Authority, error) {
	pair, err := create(&x509.Certificate{
		Subject:        pkix.Name{CommonName: name},
		NotAfter:       notAfter,
		KeyUsage:       x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:           true,
		MaxPathLenZero: true,
	}, nil)
	return Authority{pair}, err
}

// ParseAuthority reads an authority's certificate and key.
func ParseAuthority(certPEM, keyPEM []byte) (Authority, error) {
	pair, err := ParsePair(certPEM, keyPEM)
	if err == nil && !pair.TLS.Leaf.IsCA {
		err = errors.New("the certificate is not that of an authority")
	}
	return Authority{pair}, err
}

// Pool returns a pool that trusts only this authority.
func (a Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.TLS.Leaf)
	return pool
}

// Request describes a certificate.
type Request struct {
	Subject pkix.Name
	// Hosts are the DNS names and IP addresses of a server. Every certificate can authenticate a client, but only one
	// with hosts can authenticate a server.
	Hosts    []string
	NotAfter time.Time
}

// RequestFor returns the request that renews a certificate.
func RequestFor(cert *x509.Certificate, notAfter time.Time) Request {
	r := Request{Subject: cert.Subject, Hosts: slices.Clone(cert.DNSNames), NotAfter: notAfter}
	for _, ip := range cert.IPAddresses {
		r.Hosts = append(r.Hosts, ip.String())
	}
	return r
}

// Issue returns a new key and its certificate, which expires with the authority at the latest.
func (a Authority) Issue(r Request) (Pair, error) {
	template := &x509.Certificate{
		Subject:     r.Subject,
		NotAfter:    slices.MinFunc([]time.Time{r.NotAfter, a.TLS.Leaf.NotAfter}, time.Time.Compare),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if len(r.Hosts) > 0 {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return create(template, &a.TLS)
}

// create makes a key and signs its certificate with issuer, or with the key itself if issuer is nil.
func create(template *x509.Certificate, issuer *tls.Certificate) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore = time.Now().Add(-clockSkew)
	template.BasicConstraintsValid = true
	certDER, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		return Pair{}, fmt.Errorf("create the certificate of %s: %w", template.Subject, err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, err
	}
	return ParsePair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}
