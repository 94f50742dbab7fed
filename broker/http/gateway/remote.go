package gateway

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"millrace/net/peer"
	"millrace/net/server"
)

const (
	maxIdentityBytes    = 64 << 10
	introductionTimeout = 5 * time.Second
)

// introduction is an Identity as it is sent.
type introduction struct {
	Principal principal  `json:"Principal"`
	Host      netip.Addr `json:"Host"`
}

// principal is a server.Principal as it is sent.
type principal struct {
	Name      string   `json:"Name"`
	Roles     []string `json:"Roles"`
	Mechanism string   `json:"Mechanism"`
	Delegated bool     `json:"Delegated"`
}

// Introduce tells the node at the other end of c for whom the connection is. On error it closes c.
func Introduce(c net.Conn, id Identity) error {
	_ = c.SetDeadline(time.Now().Add(introductionTimeout)) // fails only if c is closed, and then so does the write
	var refusal []byte
	message, err := json.Marshal(introduction{principal(id.Principal), id.Host})
	if err == nil {
		err = writeFrame(c, message)
	}
	if err == nil {
		refusal, err = peer.ReadFrame(c, nil, maxIdentityBytes)
	}
	if len(refusal) > 0 {
		err = errors.New(string(refusal))
	}
	if err != nil {
		c.Close()
		return err
	}
	return c.SetDeadline(time.Time{})
}

// Serve answers another node's Introduce, and passes bytes between c and the result of connect until one of them or ctx
// ends. The other node is told the error of connect. Serve closes c.
func Serve(ctx context.Context, c net.Conn, connect func(Identity) (net.Conn, error)) error {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	_ = c.SetDeadline(time.Now().Add(introductionTimeout))
	message, err := peer.ReadFrame(c, nil, maxIdentityBytes)
	if err != nil {
		return err
	}
	var caller introduction
	if err := json.Unmarshal(message, &caller); err != nil {
		return fmt.Errorf("decode the identity of an HTTP caller: %w", err)
	}
	id := Identity{Principal: server.Principal(caller.Principal), Host: caller.Host}
	if id.Principal.Name == "" || !id.Host.IsValid() {
		return errors.New("the identity of an HTTP caller is incomplete")
	}
	local, err := connect(id)
	if err != nil {
		_ = writeFrame(c, []byte(err.Error())) // the connection is refused either way
		return err
	}
	defer local.Close()
	if err := errors.Join(writeFrame(c, nil), c.SetDeadline(time.Time{})); err != nil {
		return err
	}
	// The clients notice a connection that ends, so the reason is of no use here.
	go func() {
		_, _ = io.Copy(c, local)
		c.Close()
		local.Close()
	}()
	_, _ = io.Copy(local, c)
	return nil
}

func writeFrame(w io.Writer, payload []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(payload))), payload...))
	return err
}
