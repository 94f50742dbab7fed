package condition

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire/wiretest"
)

// requestRecorder is a broker that keeps the bytes of the last request.
type requestRecorder struct{ sent []byte }

func (r *requestRecorder) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(2)
	r.sent = req.AppendTo(nil)
	return req.ResponseKind(), nil
}

func encodeScope(scope Scope) []byte {
	var broker requestRecorder
	_, _ = Ask(context.Background(), &broker, scope) // the recorder does not fail
	return broker.sent
}

func decodeScope(b []byte) (Scope, error) {
	req := kmsg.DescribeClusterRequest{Version: 2}
	err := req.ReadFrom(b)
	scope, _ := Asked(&req)
	return scope, err
}

func encodeResponse(r *Report) []byte {
	var resp kmsg.DescribeClusterResponse
	Attach(&resp, *r)
	return resp.AppendTo(nil)
}

func decodeResponse(b []byte) (*Report, error) {
	var resp kmsg.DescribeClusterResponse
	if err := resp.ReadFrom(b); err != nil {
		return nil, err
	}
	a, err := readAnswer(&resp)
	return a.Report, err
}

func TestMessagesMatchTheGoldenBytes(t *testing.T) {
	g := wiretest.Open(t)
	for _, scope := range []Scope{Readiness, Node, Controllers} {
		wiretest.Check(g, "request: "+string(scope), scope, encodeScope, decodeScope)
	}
	report := &Report{Node: 1, MetadataVersion: 2, Controllers: []Report{{Node: 3, MetadataVersion: 4}}, Conditions: List{
		{Kind: NoLeader, Severity: Problem, Message: "message", Subject: "subject", Topic: "topic", Transient: true},
		{Severity: Warning}, {Severity: Unready}, {},
	}}
	wiretest.Check(g, "response", report, encodeResponse, decodeResponse)
	wiretest.Check(g, "response, zero", &Report{}, encodeResponse, decodeResponse)
	withVersion := &Report{Version: "1.1.0"}
	wiretest.Check(g, "response with a version", withVersion, encodeResponse, decodeResponse)
	wiretest.RequireFieldsSet(t, []any{report, withVersion})
	wiretest.RequireTags(t, report)
}
