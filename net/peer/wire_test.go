package peer

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl/plain"

	"millrace/net/wire/wiretest"
)

func decodeHello(b []byte) (hello, error) {
	version, body, err := readHello(bytes.NewReader(b))
	if err != nil {
		return hello{}, err
	}
	return parseHello(version, body)
}

func TestHandshakesMatchTheGoldenBytes(t *testing.T) {
	g := wiretest.Open(t)
	dialing, accepting := Identity{ClusterID: "cluster", NodeID: 2}, Identity{ClusterID: "cluster", NodeID: 3}
	purposes := map[string]Purpose{
		"identify": Identify, "control": Control, "watch": Watch, "replica tail": ReplicaTail, "replica catch-up": ReplicaCatchUp,
		"inquiry": Inquiry, "repair": Repair, "call": Call, "ask": Ask, "gateway": Gateway, "probe": Probe, "registry call": RegistryCall,
		"relay": Relay, "relayed": Relayed, "self-test": SelfTest,
	}
	for _, name := range slices.Sorted(maps.Keys(purposes)) {
		wiretest.Check(g, "hello: "+name, hello{purpose: purposes[name], to: accepting.NodeID, from: dialing}, hello.frame, decodeHello)
	}
	wiretest.Check(g, "hello, zero", hello{purpose: Identify}, hello.frame, decodeHello)
	wiretest.Check(g, "hello to any node", hello{purpose: Inquiry, to: AnyNode}, hello.frame, decodeHello)
	h := hello{purpose: Control, to: accepting.NodeID, from: dialing, version: loginVersion}
	wiretest.RequireFieldsSet(t, []any{h})

	login := Credentials{User: "alice", Login: plain.Auth{User: "alice", Pass: "secret"}.AsMechanism()}
	responses := []byte("\x00\x00\x00\x0bPLAIN\x00alice\x00\x00\x00\x0d\x00alice\x00secret\x00\x00\x00\x00")
	checkPassword := func(a Applicant) error {
		password, _ := a.Challenge(nil) // an error leaves it empty
		if a.Mechanism != "PLAIN" || a.User != "alice" || string(password) != "\x00alice\x00secret" {
			t.Errorf("the login was decoded as %q, %q, %q", a.Mechanism, a.User, password)
		}
		_, err := a.Challenge([]byte("challenge"))
		return err
	}
	for _, c := range []struct {
		name     string
		acceptor Acceptor
		want     error
	}{
		{"login", Acceptor{Guard: checkPassword}, nil},
		{"refusal", Acceptor{Guard: func(Applicant) error { return Refusal("reason") }}, ErrAuthentication},
		{"broker's listener", Acceptor{BrokerOnly: true}, ErrBrokerListener},
	} {
		accepted := wiretest.NewConn(responses)
		acceptErr := c.acceptor.answer(accepted, new(Applicant), accepting, h)
		dialed := wiretest.NewConn(g.Bytes(c.name+": the accepting node", accepted.Sent))
		remote, dialErr := login.greet(t.Context(), dialed, "host:1", h)
		g.Bytes(c.name+": the dialing node", dialed.Sent)
		if !errors.Is(acceptErr, c.want) || !errors.Is(dialErr, c.want) || c.want == nil && remote != accepting {
			t.Errorf("%s: the accepting node got %v, and the dialing node %v, %v", c.name, acceptErr, remote, dialErr)
		}
	}
}
