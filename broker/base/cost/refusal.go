package cost

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// usualMessages is how many items of a refusal carry the message as well as the code.
const usualMessages = 1000

// Refusal returns the response to a request that exceeds a limit, with an error that clients do not retry. The error is
// at the top level if the version has a code there, and otherwise in each item. So Refusal returns nil if it needs items
// and req has none, for example because it has not been decoded.
func Refusal(req kmsg.Request, e *Excess) kmsg.Response {
	r := wire.Refuser{Code: kerr.InvalidRequest.Code, Message: new(e.Message()), MaxMessages: usualMessages}
	if e.Limit == ResponseBytes { // the refusal replaces a much larger response, and a tool may show the error of any item
		r.MaxMessages = max(usualMessages, e.Max/4/len(*r.Message))
	}
	resp := req.ResponseKind()
	resp.(interface{ Default() }).Default()
	switch req := req.(type) {
	case *kmsg.OffsetCommitRequest, *kmsg.TxnOffsetCommitRequest:
		r.Code = kerr.InvalidCommitOffsetSize.Code
	case *kmsg.DescribeLogDirsRequest: // its items are not those of the response
		if req.Version < 3 {
			return &kmsg.DescribeLogDirsResponse{Version: req.Version, Dirs: []kmsg.DescribeLogDirsResponseDir{{ErrorCode: r.Code}}}
		}
	case *kmsg.MetadataRequest: // clients ignore most codes at the top level
		if req.Version >= 13 && len(req.Topics) > 0 {
			r.AddEntries(resp, req)
		}
	}
	code := reflect.ValueOf(resp).Elem().FieldByName("ErrorCode")
	if code.IsValid() && (prober{resp.AppendTo}).encodes(code) {
		r.SetError(resp)
		return resp
	}
	if code.IsValid() {
		code.SetInt(0)
	}
	r.AddEntries(resp, req)
	if r.Errors == 0 {
		return nil
	}
	return resp
}
