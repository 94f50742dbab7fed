package peer

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func TestBothSidesLearnTheOutcomeOfTheHandshake(t *testing.T) {
	for _, c := range []struct {
		name    string
		from    Identity
		to      int32
		purpose Purpose
		want    error
	}{
		{"same cluster", Identity{"a", 2}, 1, Control, nil},
		{"other cluster", Identity{"b", 2}, 1, Control, ErrOtherCluster},
		{"wrong node", Identity{"a", 2}, 3, ReplicaTail, ErrWrongNode},
		{"asking for the cluster ID", Identity{"", 2}, 1, Identify, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer ln.Close()
			self, accepted := Identity{"a", 1}, make(chan error, 1)
			go func() {
				nc, err := ln.Accept()
				if err == nil {
					defer nc.Close()
					_, err = Acceptor{}.Accept(nc, self)
				}
				accepted <- err
			}()
			conn, err := Dialer(nil).Dial(t.Context(), ln.Addr().String(), c.from, c.to, c.purpose)
			if theirs := <-accepted; !errors.Is(err, c.want) || !errors.Is(theirs, c.want) {
				t.Fatalf("Dial: %v; Accept: %v; want %v", err, theirs, c.want)
			}
			if err == nil {
				defer conn.Close()
				if conn.Remote != self {
					t.Errorf("Remote = %v, want %v", conn.Remote, self)
				}
			}
		})
	}
}

func TestReadFrameGrowsItsBuffer(t *testing.T) {
	want := bytes.Repeat([]byte("0123456789"), 100_000)
	input := finishFrame(append(make([]byte, 4), want...))
	if got, err := ReadFrame(bytes.NewReader(input), nil, len(want)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d of %d bytes: %v", len(got), len(want), err)
	}
	if _, err := ReadFrame(bytes.NewReader(input), nil, len(want)-1); !errors.Is(err, ErrFrameTooLarge) {
		t.Errorf("frame above the limit: %v", err)
	}
}

func FuzzHello(f *testing.F) {
	f.Add(hello{Control, 1, Identity{"cluster", 2}, plainVersion}.frame())
	f.Fuzz(func(t *testing.T, input []byte) {
		apiVersion, body, err := readHello(bytes.NewReader(input))
		if err != nil {
			return
		}
		if h, err := parseHello(apiVersion, body); err == nil && !bytes.HasSuffix(h.frame(), body) {
			t.Errorf("%+v does not encode to %x", h, body)
		}
	})
}

// scripted is the other end of a handshake, which sends fixed bytes whatever it is told.
type scripted struct {
	io.Reader
	sent bytes.Buffer
}

func (s *scripted) Write(p []byte) (int, error) { return s.sent.Write(p) }

func replies(messages ...[]byte) []byte {
	var b bytes.Buffer
	for _, m := range messages {
		_ = writeReply(&b, replyKind(m[0]), m[1:])
	}
	return b.Bytes()
}

var (
	testHello    = hello{Control, 1, Identity{"cluster", 2}, plainVersion}
	testIdentity = Identity{"cluster", 1}.appendTo([]byte{byte(identityReply)})
	testLogin    = Credentials{Login: scram.Auth{User: "node", Pass: "secret"}.AsSha256Mechanism(), User: "node"}
)

// A node of any version sends and expects exactly these bytes.
func TestThePlaintextHandshakeIsUnchanged(t *testing.T) {
	const wantHello, wantReply = "\x00\x00\x00\x1a\x27\x10\x00\x00\x00\x00\x00\x00\xff\xff\x02\x00\x00\x00\x01\x00\x00\x00\x02cluster", "\x00\x00\x00\x0d\x00\x00\x00\x00\x00\x01cluster"
	dialed := &scripted{Reader: strings.NewReader(wantReply)}
	if _, err := (Credentials{}).greet(t.Context(), dialed, "", testHello); err != nil || dialed.sent.String() != wantHello {
		t.Errorf("sent %q: %v", dialed.sent.String(), err)
	}
	var accepted scripted
	if err := (Acceptor{}).answer(&accepted, &Applicant{}, Identity{"cluster", 1}, testHello); err != nil || accepted.sent.String() != wantReply {
		t.Errorf("replied %q: %v", accepted.sent.String(), err)
	}
}

func TestANodeThatSkipsTheLoginIsNotTrusted(t *testing.T) {
	challenge := []byte{byte(challengeReply)}
	for _, input := range [][]byte{replies(testIdentity), replies(challenge, testIdentity), replies(challenge, challenge, testIdentity)} {
		if _, err := testLogin.greet(t.Context(), &scripted{Reader: bytes.NewReader(input)}, "", testHello); !errors.Is(err, ErrAuthentication) {
			t.Errorf("replies %q: %v", input, err)
		}
	}
}

func FuzzReply(f *testing.F) {
	f.Add(replies(testIdentity))
	f.Add(replies([]byte{byte(challengeReply)}, []byte{byte(challengeReply)}, []byte("\x01r=x,s=eA==,i=4096"), []byte("\x02no")))
	f.Add(make([]byte, 4))
	f.Fuzz(func(t *testing.T, input []byte) {
		remote, err := Credentials{}.greet(t.Context(), &scripted{Reader: bytes.NewReader(input)}, "", testHello)
		if err == nil && remote != (Identity{"cluster", 1}) {
			t.Errorf("accepted %+v", remote)
		}
		if _, err := testLogin.greet(t.Context(), &scripted{Reader: bytes.NewReader(input)}, "", testHello); err == nil {
			t.Error("accepted a node that does not know the password")
		}
	})
}

// FuzzAnswer sends a hello and a login to a node that refuses everybody.
func FuzzAnswer(f *testing.F) {
	f.Add(testHello.frame())
	f.Add(append(hello{Inquiry, AnyNode, Identity{}, loginVersion}.frame(), "\x00\x00\x00\x07PLAIN\x00u\x00\x00\x00\x01x"...))
	a := Acceptor{Guard: func(a Applicant) error {
		_, err := a.Challenge(nil)
		return errors.Join(err, errors.New("private reason"))
	}}
	f.Fuzz(func(t *testing.T, input []byte) {
		s := &scripted{Reader: bytes.NewReader(input)}
		apiVersion, body, err := readHello(s)
		if err != nil {
			return
		}
		h, err := parseHello(apiVersion, body)
		if err == nil && (a.answer(s, &Applicant{}, Identity{"private cluster", 1}, h) == nil || strings.Contains(s.sent.String(), "private")) {
			t.Errorf("sent %q", s.sent.String())
		}
	})
}
