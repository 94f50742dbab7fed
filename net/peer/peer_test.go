package peer

import (
	"bytes"
	"errors"
	"net"
	"testing"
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
					_, err = Accept(nc, self)
				}
				accepted <- err
			}()
			conn, err := Dial(t.Context(), ln.Addr().String(), c.from, c.to, c.purpose)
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
	f.Add(hello{Control, 1, Identity{"cluster", 2}}.frame())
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

func FuzzReply(f *testing.F) {
	f.Add(finishFrame(Identity{"cluster", 1}.appendTo(make([]byte, 6))))
	f.Add(make([]byte, 4))
	f.Fuzz(func(t *testing.T, input []byte) {
		h := hello{Control, 1, Identity{"cluster", 2}}
		if remote, err := h.readReply(bytes.NewReader(input)); err == nil && remote != (Identity{"cluster", 1}) {
			t.Errorf("accepted %+v", remote)
		}
	})
}
