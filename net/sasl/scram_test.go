package sasl

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"time"

	clientsasl "github.com/twmb/franz-go/pkg/sasl"
	clientscram "github.com/twmb/franz-go/pkg/sasl/scram"
)

// testMechanisms leaves out GSSAPI, which package kerberos tests.
var testMechanisms = []string{Plain, ScramSHA256, ScramSHA512, OAuthBearer}

// testStore is a UserList with delegation tokens.
type testStore struct {
	*UserList
	tokens map[string]Token
}

func (s testStore) Token(id string) (Token, bool) { t, ok := s.tokens[id]; return t, ok }

// newTestAuthenticator gives each user the password "secret" for both SCRAM mechanisms.
func newTestAuthenticator(t testing.TB, names ...string) *Authenticator {
	var users []User
	for _, name := range names {
		for mechanism := range hashes {
			users = append(users, User{Name: name, Mechanism: mechanism, Credential: derive(mechanism, "secret", randomBytes(saltBytes), MinIterations)})
		}
	}
	a, err := NewAuthenticator(Options{
		Mechanisms: testMechanisms, Passwords: map[string]string{"static": "configured"}, OAuth: &OAuthOptions{Unsigned: true},
		Credentials: testStore{NewUserList(users), map[string]Token{
			"valid":   {"User:owner", TokenHMAC("key", "valid"), time.Now().Add(time.Hour)},
			"expired": {"User:owner", TokenHMAC("key", "expired"), time.Now().Add(-time.Second)},
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// logIn runs a client's mechanism against a.
func logIn(t *testing.T, a *Authenticator, m clientsasl.Mechanism) (*Login, error) {
	t.Helper()
	x, _ := a.Start(m.Name())
	client, message, err := m.Authenticate(t.Context(), "")
	for err == nil {
		challenge, login, refusal := x.Step(t.Context(), message)
		if refusal != nil {
			return nil, refusal
		}
		if _, message, err = client.Challenge(challenge); err == nil && login != nil {
			return login, nil
		}
	}
	t.Fatalf("the client refuses the server: %v", err)
	return nil, nil
}

func wantFailure(t *testing.T, err error, reason string) {
	t.Helper()
	if f, ok := errors.AsType[*Failure](err); !ok || !strings.Contains(f.Reason, reason) {
		t.Errorf("got %v, want a failure with %q", err, reason)
	}
}

// The example of RFC 7677, section 3.
const (
	rfcClientNonce = "rOprNGfwEbeRWgbNEkqO"
	rfcServerNonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	rfcNonce       = rfcClientNonce + rfcServerNonce
	rfcSalt        = "W22ZaJ0SNY7soEsUEjb6gQ=="
	rfcServerFirst = "r=" + rfcNonce + ",s=" + rfcSalt + ",i=4096"
	rfcClientFinal = "c=biws,r=" + rfcNonce + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
)

// rfcExchange returns an exchange that has answered the example's first message.
func rfcExchange(t *testing.T, serverNonce string) Exchange {
	t.Helper()
	users, err := ParseUsers("SCRAM-SHA-256=[name=user,password=pencil,salt=" + rfcSalt + "]")
	if err != nil {
		t.Fatal(err)
	}
	a, _ := NewAuthenticator(Options{Mechanisms: []string{ScramSHA256}, Credentials: NewUserList(users)})
	x := &scramExchange{a: a, mechanism: ScramSHA256, newNonce: func() string { return serverNonce }}
	challenge, _, err := x.Step(t.Context(), []byte("n,,n=user,r="+rfcClientNonce))
	if want := strings.Replace(rfcServerFirst, rfcServerNonce, serverNonce, 1); err != nil || string(challenge) != want {
		t.Fatalf("got %q and %v, want %q", challenge, err, want)
	}
	return x
}

// signedFinal returns a final message in the example's exchange with a proof that matches it.
func signedFinal(password, withoutProof string) string {
	salt, _ := base64.StdEncoding.DecodeString(rfcSalt)
	salted := saltPassword(ScramSHA256, password, salt, 4096)
	c := FromSaltedPassword(ScramSHA256, salted, salt, 4096)
	messages := "n=user,r=" + rfcClientNonce + "," + rfcServerFirst + "," + withoutProof
	proof := mac(ScramSHA256, salted, "Client Key")
	for i, b := range mac(ScramSHA256, c.StoredKey, messages) {
		proof[i] ^= b
	}
	return withoutProof + ",p=" + base64.StdEncoding.EncodeToString(proof)
}

func TestScramFollowsTheExampleOfRFC7677(t *testing.T) {
	final, login, err := rfcExchange(t, rfcServerNonce).Step(t.Context(), []byte(rfcClientFinal))
	if err != nil || login.Principal.Name != "User:user" || string(final) != "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=" {
		t.Errorf("got %q, %v and %v", final, login, err)
	}
	if got := signedFinal("pencil", "c=biws,r="+rfcNonce); got != rfcClientFinal {
		t.Errorf("the tests' client sends %q", got)
	}
}

// CVE-2024-56128. The client knows the password, so only the check of the changed field can refuse it.
func TestScramRefusesAChangedNonceOrChannelBinding(t *testing.T) {
	for _, changed := range []string{
		"c=biws,r=" + rfcClientNonce, "c=biws,r=" + rfcServerNonce, "c=biws,r=", "c=biws,r=x" + rfcNonce, "c=biws,r=" + rfcNonce + "x",
		"c=biws,r=" + rfcClientNonce + rfcClientNonce + rfcNonce, "c=biws,r=" + rfcClientNonce + rfcClientNonce,
		"c=eSws,r=" + rfcNonce, "c=,r=" + rfcNonce,
	} {
		message := signedFinal("pencil", changed)
		_, _, err := rfcExchange(t, rfcServerNonce).Step(t.Context(), []byte(message))
		wantFailure(t, err, "wrong nonce, wrong channel binding")
	}
}

func TestScramExplainsTheRepeatedNonceOfOldLibrdkafka(t *testing.T) {
	message := signedFinal("pencil", "c=biws,r="+rfcClientNonce+rfcNonce)
	_, _, err := rfcExchange(t, rfcServerNonce).Step(t.Context(), []byte(message))
	wantFailure(t, err, "librdkafka before 2.6.1")
}

func TestScramRefusesAReplay(t *testing.T) {
	old := signedFinal("pencil", "c=biws,r="+rfcClientNonce+rfcNonce)
	for _, recorded := range []string{rfcClientFinal, old} {
		for _, message := range []string{recorded, strings.Replace(recorded, rfcServerNonce, "fresh", 1)} {
			_, _, err := rfcExchange(t, "fresh").Step(t.Context(), []byte(message))
			wantFailure(t, err, "wrong")
		}
	}
}

func TestScramUserNames(t *testing.T) {
	names := []string{"a,b", "a=b", "a=2Cb", "ü", strings.Repeat("n", 300)}
	a := newTestAuthenticator(t, names...)
	for _, name := range names {
		if login, err := logIn(t, a, clientscram.Auth{User: name, Pass: "secret"}.AsSha512Mechanism()); err != nil || login.Principal.Name != "User:"+name {
			t.Errorf("%s: got %v and %v", name, login, err)
		}
	}
	_, err := logIn(t, a, clientscram.Auth{User: "u\u0308", Pass: "secret"}.AsSha256Mechanism()) // ü, decomposed
	wantFailure(t, err, reasonUnknownUser)
}

func TestScramRefusesBadFirstMessages(t *testing.T) {
	a := newTestAuthenticator(t)
	for message, reason := range map[string]string{
		"n,,n=a=b,r=x": reasonMalformed, "n,,m=extension,n=a,r=x": reasonMalformed, "p=tls-unique,,n=a,r=x": reasonMalformed,
		"\x00alice\x00secret,,,": reasonMalformed, "": reasonMalformed,
		"n,a=admin,n=a,r=x": reasonOtherIdentity, // CVE-2017-12610
		"n,,n=a,r=" + strings.Repeat("x", maxScramBytes): "too large",
	} {
		x, _ := a.Start(ScramSHA256)
		_, _, err := x.Step(t.Context(), []byte(message))
		wantFailure(t, err, reason)
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%q quotes the message", err)
		}
	}
}

func TestAnUnknownUserLooksLikeARealOne(t *testing.T) {
	const javaSalt = "1x9kq0v3n7b2m5c8z4l6j1h0gf"
	users := []User{{Name: "alice", Mechanism: ScramSHA512, Credential: derive(ScramSHA512, "secret", []byte(javaSalt), 8192)}}
	a, _ := NewAuthenticator(Options{Mechanisms: []string{ScramSHA512}, Credentials: NewUserList(users)})
	saltOf := func(user string) string {
		x, _ := a.Start(ScramSHA512)
		challenge, _, err := x.Step(t.Context(), []byte("n,,n="+user+",r=x"))
		fields := strings.Split(string(challenge), ",")
		if err != nil || fields[2] != "i=8192" {
			t.Fatalf("%s: got %q and %v", user, challenge, err)
		}
		salt, _ := base64.StdEncoding.DecodeString(fields[1][2:])
		return string(salt)
	}
	bob := saltOf("bob")
	if again := saltOf("bob"); bob != again || bob == saltOf("carol") || len(bob) != len(javaSalt) || strings.Trim(bob, javaSaltDigits) != "" {
		t.Errorf("the salt of an unknown user is %q, and then %q", bob, again)
	}
}

func TestDelegationTokenLogin(t *testing.T) {
	a := newTestAuthenticator(t, "alice")
	auth := func(id, passwordOf string, isToken bool) clientsasl.Mechanism {
		return clientscram.Auth{User: id, Pass: base64.StdEncoding.EncodeToString(TokenHMAC("key", passwordOf)), IsToken: isToken}.AsSha256Mechanism()
	}
	login, err := logIn(t, a, auth("valid", "valid", true))
	if err != nil || login.Principal.Name != "User:owner" || !login.Principal.Delegated || login.Expires.IsZero() {
		t.Errorf("got %v and %v", login, err)
	}
	for reason, m := range map[string]clientsasl.Mechanism{
		"has expired": auth("expired", "expired", true), reasonWrongPassword: auth("valid", "expired", true),
		reasonUnknownUser:          auth("valid", "valid", false),
		"unknown delegation token": clientscram.Auth{User: "alice", Pass: "secret", IsToken: true}.AsSha256Mechanism(),
	} {
		_, err := logIn(t, a, m)
		wantFailure(t, err, reason)
	}
}

// No exchange succeeds without a secret, and none panics.
func FuzzScram(f *testing.F) {
	f.Add("n,,n=alice,r=abc", "c=biws,r=abcNONCE,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
	f.Add("n,a=alice,n=alice,r=abc", "c=biws,r=abcabcNONCE,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
	f.Add("y,,n=valid,r=,tokenauth=true", "c=eSws,r=NONCE,p=")
	a := newTestAuthenticator(f, "alice")
	f.Fuzz(func(t *testing.T, first, final string) {
		x := &scramExchange{a: a, mechanism: ScramSHA256, newNonce: func() string { return "NONCE" }}
		_, login, err := x.Step(context.Background(), []byte(first))
		if err == nil && login == nil {
			_, login, err = x.Step(context.Background(), []byte(final))
		}
		if err == nil || login != nil {
			t.Errorf("got %v and %v", login, err)
		}
	})
}
