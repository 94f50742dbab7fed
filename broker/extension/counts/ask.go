package counts

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/extension"
)

// Route says how questions reach their leaders.
type Route struct {
	// Leader returns the leader of a question's partition, or why there is none.
	Leader func(Question) (int32, *kerr.Error)
	// Send sends a request to a broker and waits for the response. It is called for several brokers at once.
	Send func(broker int32, req *kmsg.DescribeConfigsRequest) (*kmsg.DescribeConfigsResponse, error)
}

// Answer is a Count, or why there is none.
type Answer struct {
	Count
	Err error
}

// Ask sends any number of questions to their leaders, once, and returns an answer for each.
func (r Route) Ask(q Query) []Answer {
	answers, byLeader := make([]Answer, len(q.Questions)), map[int32][]int{}
	for i, question := range q.Questions {
		if leader, err := r.Leader(question); err != nil {
			answers[i].Err = err
		} else {
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	var asking sync.WaitGroup
	for leader, all := range byLeader {
		asking.Go(func() {
			var err error // a leader that has failed is not asked again
			for some := range slices.Chunk(all, MaxQuestions) {
				if err == nil {
					err = r.askLeader(leader, q, some, answers)
				}
				for _, i := range some {
					if err != nil {
						answers[i].Err = err
					}
				}
			}
		})
	}
	asking.Wait()
	return answers
}

// askLeader sets the answers to the questions of q that have the given indexes.
func (r Route) askLeader(leader int32, q Query, indexes []int, answers []Answer) error {
	part := Query{LagOnly: q.LagOnly}
	for _, i := range indexes {
		part.Questions = append(part.Questions, q.Questions[i])
	}
	req := extension.NewRequest(extension.CountResourceType, "", part)
	req.Version = req.MaxVersion()
	resp, err := r.Send(leader, req)
	if err != nil {
		return err
	}
	var counted []Count
	if err := extension.ReadAnswer(resp, &counted); err != nil {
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
