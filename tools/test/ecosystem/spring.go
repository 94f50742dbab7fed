package ecosystem

import (
	"context"
	"errors"
	"fmt"
)

// testSpring runs a Spring Boot listener that writes through a transactional template and fails once for each key.
func testSpring(ctx context.Context, e *environment) error {
	out, err := e.testUpperCase(ctx, "spring", e.java("ecosystem.UpperCase", "--input=lower", "--output=upper",
		"--spring.kafka.bootstrap-servers="+e.cluster.Bootstrap(),
		"--spring.kafka.consumer.auto-offset-reset=earliest",
		"--spring.kafka.consumer.isolation-level=read_committed",
		"--spring.kafka.producer.transaction-id-prefix=spring-"))
	if err != nil {
		return err
	}
	if out.aborts < upperCaseKeys {
		return fmt.Errorf("the listener failed %d times, but the output has %d abort markers", upperCaseKeys, out.aborts)
	}
	return e.await(ctx, "the listener's committed offsets", func(ctx context.Context) error {
		lags, err := e.cluster.admin.Lag(ctx, "spring")
		if err = errors.Join(err, lags.Error()); err != nil {
			return err
		}
		if lag := lags["spring"].Lag; len(lag["lower"]) != partitions || lag.Total() != 0 {
			return fmt.Errorf("the lag is %d in %d partitions", lag.Total(), len(lag["lower"]))
		}
		return nil
	})
}
