package condition

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wait"
	"millrace/net/wire"
)

// tag is the number of the tagged field. Kafka numbers its own from 0.
const tag = 19_794

// Scope says what a request asks for.
type Scope string

// The scopes.
const (
	Readiness   Scope = "readiness"   // the conditions that make the broker unready; it visits no partition
	Node        Scope = "node"        // all conditions of the broker
	Controllers Scope = "controllers" // the reports of the voters that are not brokers, which clients cannot reach
)

// Report is the answer of one node.
type Report struct {
	Node int32 `json:"node"`
	// Version is that of the program, for the scope Node. Version 1.0.0 neither sends it nor passes it on.
	Version string `json:"version,omitempty"`
	// MetadataVersion is the offset of the last metadata record on which the node acts.
	MetadataVersion int64    `json:"metadata_version"`
	Conditions      List     `json:"conditions,omitempty"`
	Controllers     []Report `json:"controllers,omitempty"`
}

// Asked returns the scope of a request, and false if the request does not ask for conditions.
func Asked(req *kmsg.DescribeClusterRequest) (Scope, bool) {
	value := wire.TaggedField(&req.UnknownTags, tag)
	return Scope(value), value != nil
}

// Attach adds a report to a response.
func Attach(resp *kmsg.DescribeClusterResponse, r Report) { resp.UnknownTags.Set(tag, r.Encode()) }

// Encode returns the report in JSON, with its conditions Bounded.
func (r Report) Encode() []byte {
	r.Conditions = r.Conditions.Bounded()
	text, _ := json.Marshal(r) // strings and numbers cannot fail
	return text
}

// Decode is the inverse of Report.Encode.
func Decode(text []byte) (*Report, error) {
	r := new(Report)
	err := json.Unmarshal(text, r)
	if err != nil {
		return nil, fmt.Errorf("decode a node's conditions: %w", err)
	}
	return r, nil
}

// Answer is a broker's description of the cluster, including the fenced brokers, and of itself.
type Answer struct {
	Cluster *kmsg.DescribeClusterResponse
	Report  *Report // nil from Apache Kafka and from older nodes
}

// Ask sends one request to a broker.
func Ask(ctx context.Context, broker kmsg.Requestor, scope Scope) (Answer, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	req.UnknownTags.Set(tag, []byte(scope))
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return Answer{}, err
	}
	return readAnswer(resp)
}

func readAnswer(resp *kmsg.DescribeClusterResponse) (Answer, error) {
	err := kerr.ErrorForCode(resp.ErrorCode)
	if err != nil {
		return Answer{}, err
	}
	a, value := Answer{Cluster: resp}, wire.TaggedField(&resp.UnknownTags, tag)
	if value == nil {
		return a, nil
	}
	a.Report, err = Decode(value)
	return a, err
}

// Conditions returns the broker's conditions, or nil if it reports none.
func (a Answer) Conditions() List {
	if a.Report == nil {
		return nil
	}
	return a.Report.Conditions
}

// repeatInterval is the pause between two requests of Confirm.
const repeatInterval = 100 * time.Millisecond

// Confirm asks a broker again until each transient condition of its answer has ended once, and until the broker acts on
// the given version of the metadata. It gives up at the deadline or after an error. It returns the last answer, in which
// only those transient conditions remain that were in every answer.
func Confirm(ctx context.Context, broker kmsg.Requestor, scope Scope, a Answer, version int64, deadline time.Time) Answer {
	isTransient := func(c Condition) bool { return c.Transient }
	for a.Report != nil && (a.Report.MetadataVersion < version || slices.ContainsFunc(a.Conditions(), isTransient)) && time.Until(deadline) > repeatInterval {
		if !wait.Sleep(ctx.Done(), repeatInterval) {
			return a
		}
		next, err := Ask(ctx, broker, scope)
		if err != nil || next.Report == nil {
			return a
		}
		next.Report.Conditions = slices.DeleteFunc(next.Report.Conditions, func(c Condition) bool {
			return c.Transient && !slices.ContainsFunc(a.Conditions(), func(was Condition) bool { return was.Kind == c.Kind && was.Subject == c.Subject })
		})
		a = next
	}
	return a
}
