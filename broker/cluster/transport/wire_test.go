package transport

import (
	"bufio"
	"bytes"
	"errors"
	"testing"

	"millrace/net/peer"
	"millrace/net/wire/wiretest"
)

func encodeMessage(m message) []byte {
	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	for more := true; more; {
		more, _ = m.writeChunk(w) // a Buffer does not fail
	}
	w.Flush()
	return b.Bytes()
}

func decodeMessage(b []byte) (message, error) {
	r := messageReader{r: bytes.NewReader(b)}
	return r.next()
}

func TestMessagesMatchTheGoldenBytes(t *testing.T) {
	g := wiretest.Open(t)
	request := message{lane: BrokerLane, kind: kindRequest, callID: 0x0102030405060708, payload: []byte("request")}
	wiretest.Check(g, "request on the broker lane", request, encodeMessage, decodeMessage)
	wiretest.Check(g, "request on the heartbeat lane, zero", message{lane: HeartbeatLane, kind: kindRequest}, encodeMessage, decodeMessage)
	wiretest.Check(g, "reply on the admin lane", message{lane: AdminLane, kind: kindReply, callID: 9, payload: []byte("reply")}, encodeMessage, decodeMessage)
	wiretest.Check(g, "quorum frame", message{lane: quorumLane, kind: kindFrame, payload: []byte("frame")}, encodeMessage, decodeMessage)
	wiretest.Check(g, "ping", message{lane: quorumLane, kind: kindPing}, encodeMessage, decodeMessage)
	wiretest.RequireFieldsSet(t, []any{request})

	request.payload = make([]byte, maxChunkBytes+1)
	chunks := encodeMessage(request)
	copy(chunks, g.Bytes("header of a full chunk that another follows", chunks[:chunkHeaderSize]))
	if got, err := decodeMessage(chunks); err != nil || !bytes.Equal(got.payload, request.payload) {
		t.Errorf("two chunks were decoded as %d bytes, %v", len(got.payload), err)
	}

	wiretest.Check(g, "inquiry or answer", []byte("payload"), sized, func(b []byte) ([]byte, error) {
		return peer.ReadFrame(bytes.NewReader(b), nil, maxInquiryBytes)
	})

	dialing, voter := &Transport{process: processID{10, 15: 11}}, processID{12, 15: 13}
	c := wiretest.NewConn(g.Bytes("verdict: accepted", append(voter[:], verdictAccepted)))
	if got, err := dialing.greet(&peer.Conn{Conn: c}); err != nil || got != voter {
		t.Errorf("the verdict was decoded as %v, %v", got, err)
	}
	g.Bytes("greeting", c.Sent)
	c = wiretest.NewConn(g.Bytes("verdict: refused", append(voter[:], verdictDuplicate)))
	if _, err := dialing.greet(&peer.Conn{Conn: c}); !errors.Is(err, ErrDuplicateNode) {
		t.Errorf("the refusal was decoded as %v", err)
	}
}
