package tlsconf

import (
	"crypto/tls"
	"strings"
	"testing"

	"millrace/net/runtest"
)

// loadShape loads stores of testdata/shapes, with more settings as shapes.tsv writes them.
func loadShape(keys, trust, more string) (*Context, error) {
	props := map[string]string{"ssl.client.auth": "required"}
	for prefix, file := range map[string]string{"ssl.keystore.": keys, "ssl.truststore.": trust} {
		props[prefix+"location"] = "testdata/shapes/" + file
		if !strings.HasSuffix(file, ".pem") {
			props[prefix+"password"] = "store-secret"
		}
	}
	for setting := range strings.FieldsSeq(more) {
		key, value, _ := strings.Cut(setting, "=")
		props["ssl."+key] = strings.TrimPrefix(value, "unset")
	}
	return Load(FromProperties(func(key string) (string, bool) { v, ok := props[key]; return v, ok }))
}

func connectShape(keys, trust, more, clientKeys string) (principal string, err error) {
	server, err := loadShape(keys, trust, more)
	client := server
	if err == nil && clientKeys != "same" {
		client, err = loadShape(clientKeys, "ca.pem", "")
	}
	if err != nil {
		return "", err
	}
	return connect(server, client.Client("localhost"))
}

func TestStoresWorkInTheShapesThatKeytoolAndOpenSSLMake(t *testing.T) {
	runtest.SkipIfShort(t)
	for line := range strings.Lines(read(t, "testdata/shapes/shapes.tsv")) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		row := strings.Split(line, "\t")
		got, err := connectShape(row[1], row[2], row[3], row[4])
		if err != nil {
			got = "refused"
		}
		if got != row[5] || err != nil && strings.Contains(err.Error(), "-secret") {
			t.Errorf("%s: got %s, %v; want %s", row[0], got, err, row[5])
		}
	}
}

func TestOmittedCertificatesKeysAndSuitesAreReported(t *testing.T) {
	for want, shape := range map[string][3]string{
		"certificate 1":                       {"node.pem", "with-odd-ca.pem"},
		`key "a-expired"`:                     {"several.p12", "ca.pem"},
		"TLS_DHE_RSA_WITH_AES_128_GCM_SHA256": {"node.pem", "ca.pem", "cipher.suites=TLS_AES_128_GCM_SHA256,TLS_DHE_RSA_WITH_AES_128_GCM_SHA256"},
	} {
		c, err := loadShape(shape[0], shape[1], shape[2])
		if err != nil {
			t.Fatal(err)
		}
		if got := c.current.Load().omitted; len(got) != 1 || got[0].entry != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestAListenerThatVerifiesNobodyNeedsNoUsableTrustStore(t *testing.T) {
	s := Settings{Keystore: stored("shapes/node.p12"), Truststore: Store{Location: "testdata/shapes/trust.p12"}, ServesOnly: true}
	if c := mustLoad(t, s); len(c.current.Load().omitted) != 1 {
		t.Errorf("got %v", c.current.Load().omitted)
	}
	s.ClientAuth = "requested"
	if _, err := Load(s); err == nil {
		t.Error("client certificates are requested, but no authority is trusted")
	}
}

func TestACNIsNeverAnAddressAndAnEmptyHostMatchesNothing(t *testing.T) {
	c, err := loadShape("cn-only.pem", "ca.pem", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"127.0.0.1", ""} {
		if _, err := connect(c, c.Client(host)); err == nil || c.Covers(host) {
			t.Errorf("%q is accepted", host)
		}
	}
}

func TestAListedSuiteOfTLS13IsChosen(t *testing.T) {
	for _, suite := range []uint16{tls.TLS_AES_256_GCM_SHA384, tls.TLS_CHACHA20_POLY1305_SHA256} {
		c, err := loadShape("node.pem", "ca.pem", "cipher.suites="+tls.CipherSuiteName(suite))
		if err == nil {
			_, err = connect(c, c.Client("localhost")) // both ends refuse any other suite
		}
		if err != nil {
			t.Errorf("%s: %v", tls.CipherSuiteName(suite), err)
		}
	}
}
