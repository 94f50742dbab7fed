// Package leader carries Millrace's own requests about a partition to the partition's leader.
//
// A request is a DescribeConfigs with one resource of a type that Kafka does not have, for the reason that package status
// gives. The resource's name is the topic, a slash and the query in JSON. The answer is JSON in the value of the only config.
package leader

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/client/records"
)

// retryFor is longer than a failover takes.
const retryFor = 15 * time.Second

// ErrUnsupported means that the broker does not know the request.
var ErrUnsupported = errors.New("the broker does not support this request; it needs a newer version of Millrace")

// Topic sends requests to the leaders of a topic. It is safe for concurrent use.
type Topic struct {
	client *kgo.Client
	known  atomic.Pointer[records.Topic]
}

// Of finds the leaders of a topic.
func Of(ctx context.Context, client *kgo.Client, topic string) (*Topic, error) {
	t := &Topic{client: client}
	return t, t.refresh(ctx, topic)
}

func (t *Topic) refresh(ctx context.Context, name string) error {
	found, err := records.LookUp(ctx, t.client, name, 0)
	if err == nil {
		t.known.Store(&found)
	}
	return err
}

// Partitions returns the topic's partitions in ascending order.
func (t *Topic) Partitions() []int32 { return t.known.Load().Partitions() }

// Ask sends a query to the leader of a partition and decodes the answer. It repeats the query after temporary errors.
func (t *Topic) Ask(ctx context.Context, partition int32, kind kmsg.ConfigResourceType, query, answer any) error {
	topic := t.known.Load()
	if err := topic.Check(partition); err != nil {
		return err
	}
	text, err := json.Marshal(query)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: topic.Name + "/" + string(text)}}
	ctx, cancel := context.WithTimeout(ctx, retryFor)
	defer cancel()
	err = records.Retry(ctx, func() error {
		err := t.askOnce(ctx, partition, req, answer)
		if records.IsTemporary(err) {
			_ = t.refresh(ctx, topic.Name) // after a failure the next attempt uses the old leader
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s-%d: %w", topic.Name, partition, err)
	}
	return nil
}

func (t *Topic) askOnce(ctx context.Context, partition int32, req *kmsg.DescribeConfigsRequest, answer any) error {
	topic := t.known.Load()
	if !topic.Has(partition) || topic.Leaders[partition] < 0 {
		return kerr.LeaderNotAvailable
	}
	resp, err := req.RequestWith(ctx, t.client.Broker(int(topic.Leaders[partition])))
	if err != nil {
		return err
	}
	return ReadAnswer(resp, answer)
}

// ReadAnswer decodes a response that Respond has made, or returns its error.
func ReadAnswer(resp *kmsg.DescribeConfigsResponse, answer any) error {
	if len(resp.Resources) != 1 {
		return ErrUnsupported
	}
	r := resp.Resources[0]
	switch err := kerr.ErrorForCode(r.ErrorCode); {
	case err != nil && r.ErrorMessage != nil:
		return &refusal{err, *r.ErrorMessage}
	case err != nil:
		return err
	case len(r.Configs) != 1 || r.Configs[0].Value == nil:
		return ErrUnsupported
	}
	return json.Unmarshal([]byte(*r.Configs[0].Value), answer)
}

// refusal is an error code with the broker's message.
type refusal struct {
	code    error
	message string
}

func (r *refusal) Error() string { return r.message }
func (r *refusal) Unwrap() error { return r.code }

// firstVersion is the first version of DescribeConfigs whose strings may be longer than 32 KiB.
const firstVersion = 4

// Decode reads the query of a request with one resource. Its error wraps kerr.InvalidRequest.
func Decode(req *kmsg.DescribeConfigsRequest, query any) (topic string, err error) {
	topic, text, _ := strings.Cut(req.Resources[0].ResourceName, "/")
	if req.Version < firstVersion || json.Unmarshal([]byte(text), query) != nil {
		return "", &refusal{kerr.InvalidRequest, "the query is malformed"}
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
