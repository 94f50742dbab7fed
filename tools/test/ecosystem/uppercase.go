package ecosystem

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// upperCaseKeys is the number of distinct keys in the input of testUpperCase.
const upperCaseKeys = 6

// testUpperCase tests an application that copies the topic "lower" to "upper" and converts the values to upper case.
// The first half of the input precedes the application's start; the second half follows the first half's output.
func (e *environment) testUpperCase(ctx context.Context, name string, command []string) (*output, error) {
	if err := e.cluster.createTopics(ctx, "lower", "upper"); err != nil {
		return nil, err
	}
	out, err := e.cluster.readOutput("upper")
	if err != nil {
		return nil, err
	}
	var want []string
	produceHalf := func() error {
		records := make([]*kgo.Record, 60)
		for i := range records {
			n := len(want)
			key := fmt.Sprint("key", n%upperCaseKeys)
			records[i] = record("lower", key, fmt.Sprint("value", n))
			want = append(want, fmt.Sprint(key, "=VALUE", n))
		}
		return e.cluster.produce(ctx, records...)
	}
	if err := produceHalf(); err != nil {
		return nil, err
	}
	if _, err := e.start(name, command...); err != nil {
		return nil, err
	}
	if err := out.awaitRecords(ctx, len(want)); err != nil {
		return nil, err
	}
	if err := produceHalf(); err != nil {
		return nil, err
	}
	return out, out.expect(ctx, want)
}
