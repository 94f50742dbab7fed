package cluster

import (
	"context"
	"sync"
	"time"

	"millrace/broker/base/metrics/condition"
)

// conditionsRequest asks for a node's conditions. Like levelRequest, any voter answers it.
type conditionsRequest struct{}

func (*conditionsRequest) operation() operation   { return opConditions }
func (*conditionsRequest) mayComeFrom(int32) bool { return true }

func (*conditionsRequest) serve(_ context.Context, s *service, r *reply) error {
	if s.Conditions != nil {
		r.Conditions = s.Conditions()
	}
	return nil
}

// askConditions returns the result of another voter's Options.Conditions.
func (c *Client) askConditions(ctx context.Context, voter int32) (*condition.Report, error) {
	r, err := c.callRemote(ctx, voter, &conditionsRequest{})
	if err != nil {
		return nil, err
	}
	return condition.Decode(r.Conditions)
}

// controllerReportTimeout bounds the wait for the report of a node that is only a controller.
const controllerReportTimeout = time.Second

// ControllerConditions returns the reports of the voters that are not brokers. It leaves out those that do not answer, because
// DescribeQuorum shows which voters are down.
func (c *Client) ControllerConditions(ctx context.Context) []condition.Report {
	ctx, cancel := context.WithTimeout(ctx, controllerReportTimeout)
	defer cancel()
	voters := c.opts.Store.Members().Voters
	answers := make([]*condition.Report, len(voters))
	var asking sync.WaitGroup
	for i, v := range voters {
		if !c.opts.Store.Image().HasBroker(int32(v.ID)) {
			asking.Go(func() { answers[i], _ = c.askConditions(ctx, int32(v.ID)) }) // nil after an error
		}
	}
	asking.Wait()
	var reports []condition.Report
	for _, r := range answers {
		if r != nil {
			reports = append(reports, *r)
		}
	}
	return reports
}
