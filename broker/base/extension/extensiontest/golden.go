// Package extensiontest pins the bytes of the requests of package extension.
package extensiontest

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/net/server"
	"millrace/net/wire/wiretest"
)

// Check compares a request, a response and a refusal with the golden messages.
func Check[Q, A any](g *wiretest.Golden, name string, call extension.Call[Q, A]) {
	var received Q
	respond := func(req *kmsg.DescribeConfigsRequest, a A, err error) []byte {
		return call.Serve(extension.CodeOr(kerr.InvalidRequest), func(_ *extension.Request, q Q) (A, error) {
			received = q
			return a, err
		}).Answer(server.Client{}, req).AppendTo(nil)
	}
	query, answer := wiretest.Filled[Q](), wiretest.Filled[A]()
	req := call.Request("topic", query)
	wiretest.Check(g, name+" request", query, func(Q) []byte { return req.AppendTo(nil) }, func(b []byte) (_ Q, err error) {
		req := &kmsg.DescribeConfigsRequest{Version: 4}
		if err = req.ReadFrom(b); err == nil {
			respond(req, answer, nil)
		}
		return received, err
	})
	wiretest.Check(g, name+" response", answer, func(a A) []byte { return respond(req, a, nil) }, func(b []byte) (A, error) {
		resp := &kmsg.DescribeConfigsResponse{Version: 4}
		return call.Read(resp, resp.ReadFrom(b))
	})
	g.Bytes(name+" refusal", respond(req, answer, errors.New("message")))
}
