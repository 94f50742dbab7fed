package conns

import (
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire/rawconn"
	"millrace/segment/batch"
)

// answerWithin is the timeout of one request.
const answerWithin = 30 * time.Second

// dialFrom connects from a given address, or from any if it is empty.
func dialFrom(source, addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: answerWithin}
	if source != "" {
		d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(source)}
	}
	return d.Dial("tcp", addr)
}

// ask sends one request and reads its response.
func ask(c net.Conn, req kmsg.Request, resp kmsg.Response) error {
	if err := c.SetDeadline(time.Now().Add(answerWithin)); err != nil {
		return err
	}
	return rawconn.New(c, "conns").Do(req, resp)
}

// askVersions sends ApiVersions to check that a connection is alive.
func askVersions(c net.Conn) error {
	req, resp := kmsg.NewPtrApiVersionsRequest(), kmsg.NewPtrApiVersionsResponse()
	if err := ask(c, req, resp); err != nil {
		return err
	}
	if resp.ErrorCode != 0 || len(resp.ApiKeys) == 0 {
		return fmt.Errorf("ApiVersions: error %d, %d keys", resp.ErrorCode, len(resp.ApiKeys))
	}
	return nil
}

// oneRecord returns a batch with a single record that has the given value.
func oneRecord(value []byte) []byte {
	w := batch.NewBuilder()
	w.Add(time.Now().UnixMilli(), nil, value)
	b, _ := w.Build(nil) // fails only above 2 GiB
	return b
}
