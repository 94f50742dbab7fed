package sasl

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"millrace/net/certs/certstest"
	"millrace/net/tlsconf"
)

// withKeys returns an authenticator for a key set with the given members, and its warnings.
func withKeys(t *testing.T, keys string) (*Authenticator, *bytes.Buffer) {
	t.Helper()
	path, log := filepath.Join(t.TempDir(), "keys.json"), new(bytes.Buffer)
	if err := os.WriteFile(path, []byte("\ufeff"+`{"keys":[`+keys+`]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	a, err := NewAuthenticator(Options{Mechanisms: []string{OAuthBearer}, OAuth: &OAuthOptions{
		KeysURL: "file:" + path, Audiences: []string{"kafka"}, Logger: slog.New(slog.NewTextHandler(log, nil)),
	}})
	if err != nil {
		t.Fatal(err)
	}
	return a, log
}

func TestKeysAndTokensWorkAsProvidersPublishThem(t *testing.T) {
	url64 := base64.RawURLEncoding.EncodeToString
	key, _ := rsa.GenerateKey(rand.Reader, 2048)
	ec, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	point, _ := ec.PublicKey.Bytes()
	plain := fmt.Sprintf(`"kty":"RSA","e":"AQAB","n":%q`, url64(key.N.Bytes()))
	another := fmt.Sprintf(`"kty":"RSA","e":"AQAB","n":%q`, url64(bytes.Repeat([]byte{0xff}, 256)))
	signWith := func(method jwt.SigningMethod, key any, header map[string]any) string {
		token := jwt.NewWithClaims(method, jwt.MapClaims{
			"sub": "alice", "aud": []string{"account", "kafka"}, "scope": []string{"a", "b"}, "exp": float64(time.Now().Unix()) + 3600.5,
		})
		for name, value := range header {
			token.Header[name] = value
		}
		text, _ := token.SignedString(key)
		return text
	}
	id := map[string]any{"kid": "1"}
	usual := signWith(jwt.SigningMethodRS256, key, id)
	for name, c := range map[string]struct{ keys, token, refusal string }{
		"wrong thumbprints":       {`{"kid":"1","use":"sig","x5c":["AAAA"],"x5t":"QUJDRDEy","x5t#S256":"ab12","x5u":"ftp:",` + plain + `}`, usual, ""},
		"members of the provider": {`{"kid":"1","alg":"RSA","issuer":"x","x5c":"text","key_ops":["verify"],` + plain + `}`, usual, ""},
		"padding and a leading zero": {fmt.Sprintf(`{"kid":"1","kty":"RSA","e":"AAEAAQ==","n":%q}`,
			base64.StdEncoding.EncodeToString(append([]byte{0}, key.N.Bytes()...))), usual, ""},
		"an EC key with a leading zero": {fmt.Sprintf(`{"kid":"1","kty":"EC","crv":"P-256","x":%q,"y":%q}`,
			url64(append([]byte{0}, point[1:33]...)), url64(point[33:])), signWith(jwt.SigningMethodES256, ec, id), ""},
		"an encryption key with the same ID": {`{"kid":"1","use":"enc",` + another + `},{"kid":"1",` + plain + `}`, usual, ""},
		"a token without an ID":              {`{"kid":"0",` + another + `},{"kid":"1",` + plain + `}`, signWith(jwt.SigningMethodRS256, key, nil), ""},
		"a key without an ID":                {`{` + plain + `}`, usual, ""},
		"another hash than the key names":    {`{"kid":"1","alg":"RS256",` + plain + `}`, signWith(jwt.SigningMethodPS256, key, id), ""},
		"the type of an access token":        {`{` + plain + `}`, signWith(jwt.SigningMethodRS256, key, map[string]any{"typ": "at+jwt", "x5t": "x"}), ""},
		"a padded signature":                 {`{` + plain + `}`, usual + "=", ""},
		"only an encryption key":             {`{"kid":"1","use":"enc",` + plain + `}`, usual, "no key"},
		"only a key for wrapping":            {`{"kid":"1","key_ops":["wrapKey"],` + plain + `}`, usual, "no key"},
		"only a key for RSA-OAEP":            {`{"kid":"1","alg":"RSA-OAEP",` + plain + `}`, usual, "no key"},
		"another key":                        {`{` + another + `}`, usual, "signature is invalid"},
		"a shared secret":                    {`{` + plain + `}`, signWith(jwt.SigningMethodHS256, []byte("x"), id), "signature algorithm"},
		"a critical extension":               {`{` + plain + `}`, signWith(jwt.SigningMethodRS256, key, map[string]any{"crit": []string{"x"}}), "critical"},
	} {
		t.Run(name, func(t *testing.T) {
			a, log := withKeys(t, c.keys)
			_, err := a.CheckBearer(t.Context(), c.token)
			if c.refusal != "" {
				wantFailure(t, err, c.refusal)
			} else if err != nil || log.Len() > 0 {
				t.Errorf("got %v and the log %q", err, log)
			}
		})
	}
}

func TestAnUnusableSigningKeyIsLoggedOnceWithItsIDAndTheReason(t *testing.T) {
	a, log := withKeys(t, `{"kid":"short","kty":"RSA","e":"AQAB","n":"AQAB"},{"kid":7},{"kid":"k1","kty":"EC","crv":"secp256k1"}`)
	a.oauth.keys.refresh()
	for _, want := range []string{`kid=short err="the modulus n has 17 bits`, "kid=k1", "secp256k1", "has no usable signing key"} {
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("want %q once in:\n%s", want, log)
		}
	}
}

func TestTheProviderMayHaveAPrivateAuthority(t *testing.T) {
	ca, key := certstest.New(t), newSigningKey("1")
	provider := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, key.keySet()) }))
	provider.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Node("provider").TLS}}
	provider.StartTLS()
	defer provider.Close()
	for trusted, want := range map[string]bool{ca.File: true, certstest.New(t).File: false} {
		a, err := NewAuthenticator(Options{Mechanisms: []string{OAuthBearer}, OAuth: &OAuthOptions{
			KeysURL: provider.URL, KeysTLS: tlsconf.Settings{Truststore: tlsconf.Store{Location: trusted}}, Logger: slog.New(slog.DiscardHandler),
		}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.CheckBearer(t.Context(), key.token(nil)); (err == nil) != want {
			t.Errorf("got %v, want success: %v", err, want)
		}
	}
}

func FuzzJWK(f *testing.F) {
	f.Add([]byte(`{"kty":"EC","crv":"P-521","x":"AQ","y":"AQ=="}`))
	f.Add([]byte(`{"kty":"RSA","n":"AQAB","e":"AQAB","key_ops":["verify"]}`))
	f.Fuzz(func(_ *testing.T, text []byte) { _, _ = parseJWK(text) })
}

func TestOnlyPublicKeysOfASafeSizeAreUsed(t *testing.T) {
	modulus := func(bits int) string {
		return fmt.Sprintf(`"kty":"RSA","e":"AQAB","n":%q`, base64.RawURLEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, bits/8)))
	}
	for members, want := range map[string]bool{
		modulus(2040): false, modulus(2048): true, modulus(16384): true, modulus(16392): false,
		`"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"`: true,

		`"kty":"oct","k":"AQAB"`: false, `"kty":"RSA"`: false, `"kty":"EC","crv":"P-256"`: false, `"kty":"OKP","crv":"Ed25519"`: false,
	} {
		if _, err := parseJWK([]byte("{" + members + "}")); (err == nil) != want {
			t.Errorf("%.40s (%d bytes): got %v", members, len(members), err)
		}
	}
}
