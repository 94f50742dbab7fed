package counts

import (
	"cmp"
	"encoding/json"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
)

// Route says how questions reach their leaders.
type Route struct {
	// Leader returns the leader of a question's partition, or why there is none.
	Leader func(Question) (int32, *kerr.Error)
	// Send sends a request to a broker and waits for the response. It is called for several brokers at once.
	Send func(broker int32, req *kmsg.DescribeConfigsRequest) (kmsg.Response, error)
}

// Answer is a Count, or why there is none.
type Answer struct {
	Count
	Err error
}

// Ask sends any number of questions to their leaders, once, and returns an answer for each.
func (r Route) Ask(q Query) []Answer {
	answers, byLeader := make([]Answer, len(q.Questions)), map[int32][]part{}
	for i, question := range q.Questions {
		text, _ := json.Marshal(question) // cannot fail for numbers and strings
		leader, err := r.Leader(question)
		switch {
		case err != nil:
			answers[i].Err = err
		case len(text) >= maxQueryBytes:
			answers[i].Err = kerr.InvalidGroupID
		default:
			byLeader[leader] = withQuestion(byLeader[leader], i, len(text)+len(","))
		}
	}
	var asking sync.WaitGroup
	for leader, parts := range byLeader {
		asking.Go(func() {
			var err error // a leader that has failed is not asked again
			for _, p := range parts {
				if err == nil {
					err = r.askLeader(leader, q, p.indexes, answers)
				}
				for _, i := range p.indexes {
					answers[i].Err = cmp.Or(err, answers[i].Err)
				}
			}
		})
	}
	asking.Wait()
	return answers
}

// maxQueryBytes keeps a query, which is the name of a resource, within the broker's limit on names.
const maxQueryBytes = 32_000

// part is the questions of one request.
type part struct {
	indexes []int
	bytes   int
}

func withQuestion(parts []part, index, bytes int) []part {
	if n := len(parts); n == 0 || len(parts[n-1].indexes) == MaxQuestions || parts[n-1].bytes+bytes > maxQueryBytes {
		parts = append(parts, part{})
	}
	last := &parts[len(parts)-1]
	last.indexes, last.bytes = append(last.indexes, index), last.bytes+bytes
	return parts
}

// askLeader sets the answers to the questions of q that have the given indexes.
func (r Route) askLeader(leader int32, q Query, indexes []int, answers []Answer) error {
	some := Query{LagOnly: q.LagOnly}
	for _, i := range indexes {
		some.Questions = append(some.Questions, q.Questions[i])
	}
	counted, err := Call.Read(r.Send(leader, Call.Request("", some)))
	if err != nil {
		return err
	}
	if len(counted) != len(indexes) {
		return extension.ErrUnsupported
	}
	for i, c := range counted {
		answers[indexes[i]] = Answer{c, kerr.ErrorForCode(c.ErrorCode)}
	}
	return nil
}
