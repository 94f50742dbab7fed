package extension

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// ErrUnsupported means that the broker does not know the request.
var ErrUnsupported = errors.New("the broker does not support this request; it needs a newer version of Millrace")

// NewRequest returns a request of the given type. The query must hold only numbers, strings and bytes. Its JSON may have 32 KiB, and
// more can be sent with the methods Attachment and SetAttachment. That travels as the names of configs.
func NewRequest(kind kmsg.ConfigResourceType, topic string, query any) *kmsg.DescribeConfigsRequest {
	text, _ := json.Marshal(query) // cannot fail for such values
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: topic + "/" + string(text)}}
	if q, ok := query.(interface{ Attachment() []byte }); ok {
		for part := range slices.Chunk(q.Attachment(), wire.MaxNameBytes) {
			req.Resources[0].ConfigNames = append(req.Resources[0].ConfigNames, string(part))
		}
	}
	return req
}

// ReadAnswer decodes a response that Respond has made, or returns its error.
func ReadAnswer(resp *kmsg.DescribeConfigsResponse, answer any) error {
	if len(resp.Resources) != 1 {
		return ErrUnsupported
	}
	r := resp.Resources[0]
	switch err := kerr.ErrorForCode(r.ErrorCode); {
	case err != nil && r.ErrorMessage != nil:
		return &wire.Error{Code: err, Message: *r.ErrorMessage}
	case err != nil:
		return err
	case len(r.Configs) != 1 || r.Configs[0].Value == nil:
		return ErrUnsupported
	}
	return json.Unmarshal([]byte(*r.Configs[0].Value), answer)
}

// firstVersion is the first version of DescribeConfigs whose strings may be longer than 32 KiB.
const firstVersion = 4

// Decode reads the query of a request with one resource. Its error wraps kerr.InvalidRequest.
func Decode(req *kmsg.DescribeConfigsRequest, query any) (topic string, err error) {
	topic, text, _ := strings.Cut(req.Resources[0].ResourceName, "/")
	if req.Version < firstVersion || json.Unmarshal([]byte(text), query) != nil {
		return "", &wire.Error{Code: kerr.InvalidRequest, Message: "the query is malformed"}
	}
	if q, ok := query.(interface{ SetAttachment([]byte) }); ok && len(req.Resources[0].ConfigNames) > 0 {
		q.SetAttachment([]byte(strings.Join(req.Resources[0].ConfigNames, "")))
	}
	return topic, nil
}

// Respond returns the response to a request with one resource: the answer if code is 0, and otherwise the message.
func Respond(req *kmsg.DescribeConfigsRequest, answer any, code int16, message string) *kmsg.DescribeConfigsResponse {
	r := kmsg.DescribeConfigsResponseResource{ResourceType: req.Resources[0].ResourceType, ResourceName: req.Resources[0].ResourceName, ErrorCode: code}
	if code == 0 {
		value, _ := json.Marshal(answer) // answers hold only numbers, strings and bytes
		r.Configs = []kmsg.DescribeConfigsResponseResourceConfig{{Name: "answer", Value: new(string(value)), ReadOnly: true}}
	} else if message != "" {
		r.ErrorMessage = &message
	}
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	resp.Resources = append(resp.Resources, r)
	return resp
}
