package call

import (
	"encoding/binary"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire/wiretest"
)

func TestFramesMatchTheGoldenBytes(t *testing.T) {
	const callID = 0x0102030405060708
	g := wiretest.Open(t)
	checkRequest := func(name string, wantID uint64, want kmsg.Request) {
		frame := g.Bytes(name, appendFrame(nil, wantID, want))[4:]
		id, got, err := parseRequestHeader(frame)
		if err == nil {
			err = decode(got, frame[requestHeaderBytes:])
		}
		if err != nil || id != wantID || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: decoded as call %d, %+v, %v", name, id, got, err)
		}
	}
	checkRequest("request", callID, &kmsg.EndTxnRequest{Version: 2, TransactionalID: "transaction", ProducerID: 9, ProducerEpoch: 10, Commit: true})
	checkRequest("request, zero", 0, &kmsg.EndTxnRequest{})

	want, got := &kmsg.AddOffsetsToTxnResponse{ThrottleMillis: 11, ErrorCode: 12}, new(kmsg.AddOffsetsToTxnResponse)
	frame := g.Bytes("response", appendFrame(nil, callID, want))[4:]
	if err := decode(got, frame[idBytes:]); err != nil || binary.BigEndian.Uint64(frame) != callID || !reflect.DeepEqual(got, want) {
		t.Errorf("response: decoded as %+v, %v", got, err)
	}
}
