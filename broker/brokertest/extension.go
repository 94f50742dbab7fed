package brokertest

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
)

// Ask sends one of Millrace's own requests about a topic, once, and returns its answer.
func Ask[Answer any](ctx context.Context, to kmsg.Requestor, kind kmsg.ConfigResourceType, topic string, query any) (a Answer, err error) {
	resp, err := extension.NewRequest(kind, topic, query).RequestWith(ctx, to)
	if err != nil {
		return a, err
	}
	err = extension.ReadAnswer(resp, &a)
	return a, err
}
