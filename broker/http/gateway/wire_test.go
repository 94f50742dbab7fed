package gateway

import (
	"errors"
	"net"
	"net/netip"
	"reflect"
	"testing"

	"millrace/net/server"
	"millrace/net/wire/wiretest"
)

func TestMessagesMatchTheGoldenBytes(t *testing.T) {
	g := wiretest.Open(t)
	introduce := func(id Identity, answer []byte) ([]byte, error) {
		c := wiretest.NewConn(answer)
		err := Introduce(c, id)
		return c.Sent, err
	}
	// serve returns the identity that Serve has accepted, and its answer.
	serve := func(introduction []byte, refusal error) (id Identity, answer []byte) {
		c := wiretest.NewConn(introduction)
		_ = Serve(t.Context(), c, func(got Identity) (net.Conn, error) { // the results show what has happened
			id = got
			return wiretest.NewConn(nil), refusal
		})
		return id, c.Sent
	}
	alice := Identity{
		Principal: server.Principal{Name: "User:alice", Roles: []string{"operators"}, Mechanism: "PLAIN", Delegated: true},
		Host:      netip.MustParseAddr("10.0.0.7"),
	}
	wiretest.RequireFieldsSet(t, []any{alice})
	wiretest.RequireTags(t, introduction{})

	sent, _ := introduce(Identity{}, nil)
	if _, answer := serve(g.Bytes("identity, zero", sent), nil); answer != nil {
		t.Errorf("the zero identity was answered with %q", answer)
	}
	sent, _ = introduce(alice, nil)
	sent = g.Bytes("identity", sent)
	got, answer := serve(sent, nil)
	if !reflect.DeepEqual(got, alice) {
		t.Errorf("the identity was decoded as %+v", got)
	}
	if _, err := introduce(alice, g.Bytes("acceptance", answer)); err != nil {
		t.Errorf("the acceptance was decoded as %v", err)
	}
	_, answer = serve(sent, errors.New("reason"))
	if _, err := introduce(alice, g.Bytes("refusal", answer)); err == nil || err.Error() != "reason" {
		t.Errorf("the refusal was decoded as %v", err)
	}
}
