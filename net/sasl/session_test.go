package sasl

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

var loginTime = time.Unix(1_000_000, 0)

// verifyingSession returns a PLAIN session of one minute whose message is being verified.
func verifyingSession(t testing.TB) *Session {
	a := newTestAuthenticator(t)
	a.o.MaxSession = map[string]time.Duration{Plain: time.Minute}
	s := a.NewSession()
	startLogin(t, s, loginTime)
	return s
}

func startLogin(t testing.TB, s *Session, now time.Time) {
	t.Helper()
	if v := s.Admit(kmsg.SASLHandshake, now); v != Handshake {
		t.Fatalf("handshake: verdict %d", v)
	}
	if _, err := s.Handshake(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: Plain}); err != nil || s.Admit(kmsg.SASLAuthenticate, now) != Verify {
		t.Fatalf("authenticate: %v", err)
	}
}

func outcomeFor(user string) Outcome { return Outcome{login: userLogin(user, Plain)} }

func TestOnlyApiVersionsIsServedBeforeTheLogin(t *testing.T) {
	a := newTestAuthenticator(t)
	for key := kmsg.Key(-1); key <= wire.MaxAPIKey+1; key++ {
		want := map[kmsg.Key]Verdict{kmsg.ApiVersions: Serve, kmsg.SASLHandshake: Handshake}[key]
		if got := a.NewSession().Admit(key, loginTime); got != want {
			t.Errorf("key %d: got verdict %d, want %d", key, got, want)
		}
	}
}

func TestARequestDuringVerificationFailsTheLogin(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate} {
		s := verifyingSession(t)
		verdict := s.Admit(key, loginTime)
		if _, done, err := s.Conclude(outcomeFor("alice"), loginTime); verdict != Refuse || done || err == nil || s.Admit(kmsg.Produce, loginTime) != Discard {
			t.Errorf("%s: got verdict %d, done %v and %v", key.Name(), verdict, done, err)
		}
	}
}

func TestASessionExpiresUnlessItIsRenewed(t *testing.T) {
	s := verifyingSession(t)
	if resp, done, _ := s.Conclude(outcomeFor("alice"), loginTime); !done || resp.SessionLifetimeMillis != 60_000 {
		t.Fatalf("got %+v", resp)
	}
	if n := testing.AllocsPerRun(10, func() { s.Admit(kmsg.Produce, loginTime) }); n != 0 {
		t.Errorf("Admit allocates %v times", n)
	}
	late := loginTime.Add(time.Hour) // an idle client may renew after the expiry
	startLogin(t, s, late)
	renewed := outcomeFor("alice")
	renewed.login.Expires = late.Add(10 * time.Second)
	if resp, done, _ := s.Conclude(renewed, late); !done || resp.SessionLifetimeMillis != 10_000 {
		t.Fatalf("got %+v", resp)
	}
	if before, after := s.Admit(kmsg.Fetch, late.Add(9*time.Second)), s.Admit(kmsg.Fetch, late.Add(10*time.Second)); before != Serve || after != Expired {
		t.Errorf("got verdicts %d and %d", before, after)
	}
}

func TestReauthenticationKeepsPrincipalAndMechanism(t *testing.T) {
	delegated := outcomeFor("alice")
	delegated.login.Principal.Delegated = true
	for _, o := range []Outcome{outcomeFor("admin"), delegated, {err: &Failure{}}} {
		s := verifyingSession(t)
		_, _, _ = s.Conclude(outcomeFor("alice"), loginTime)
		startLogin(t, s, loginTime)
		if resp, _, _ := s.Conclude(o, loginTime); resp.ErrorCode != kerr.SaslAuthenticationFailed.Code || s.Admit(kmsg.Fetch, loginTime) != Discard {
			t.Errorf("%+v: got %+v", o, resp)
		}
	}
	s := verifyingSession(t)
	_, _, _ = s.Conclude(outcomeFor("alice"), loginTime)
	if _, err := s.Handshake(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: ScramSHA256}); err == nil || s.Admit(kmsg.Fetch, loginTime) != Discard {
		t.Errorf("got %v", err)
	}
}

// Without a secret, no sequence of requests gets anything but ApiVersions served.
func FuzzSession(f *testing.F) {
	frame := func(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)[4:] }
	for _, mechanism := range testMechanisms {
		f.Add(frame(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism}),
			frame(&kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("n,,n=a,r=b")}), frame(&kmsg.MetadataRequest{}))
	}
	a, _ := NewAuthenticator(Options{Mechanisms: []string{Plain, ScramSHA256, ScramSHA512}})
	f.Fuzz(func(t *testing.T, first, second, third []byte) {
		s := a.NewSession()
		for _, frame := range [][]byte{first, second, third} {
			h, body, err := wire.ParseRequestHeader(frame)
			if err != nil {
				return
			}
			verdict := s.Admit(kmsg.Key(h.APIKey), loginTime)
			if verdict == Serve && h.APIKey != kmsg.ApiVersions.Int16() {
				t.Fatalf("key %d is served", h.APIKey)
			}
			switch req, err := Decode(h, body); {
			case err != nil:
			case verdict == Handshake:
				_, _ = s.Handshake(req.(*kmsg.SASLHandshakeRequest))
			case verdict == Verify:
				_, _, _ = s.Conclude(s.Verify(context.Background(), req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes), loginTime)
			}
		}
	})
}

// An event loop decodes these requests, for clients that have not logged in.
func TestTaggedFieldsOfALoginAreNotDecoded(t *testing.T) {
	req := &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("message")}
	for tag := range uint32(50_000) {
		req.UnknownTags.Set(tag, nil)
	}
	header, body := wire.RequestHeader{APIKey: req.Key(), APIVersion: 2}, req.AppendTo(nil)
	allocations := testing.AllocsPerRun(1, func() {
		if got, err := Decode(header, body); err != nil || string(got.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes) != "message" {
			t.Errorf("failed to decode the message: %v", err)
		}
	})
	if allocations > 10 {
		t.Errorf("%v allocations", allocations)
	}
}
