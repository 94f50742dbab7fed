package ecosystem

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
)

// testSpringShare runs springshare/Worker.java: four share consumers on three partitions, which release one record of
// each key before they accept it.
func testSpringShare(ctx context.Context, e *environment) error {
	const group = "workers"
	if err := e.cluster.setGroupConfig(ctx, group, "share.auto.offset.reset", "earliest"); err != nil {
		return err
	}
	out, err := e.testUpperCase(ctx, "spring-share", e.java("ecosystem.Worker", "--spring.kafka.bootstrap-servers="+e.cluster.Bootstrap()))
	if err != nil {
		return err
	}
	return e.await(ctx, "the acknowledgements", func(ctx context.Context) error {
		described, err := e.cluster.admin.DescribeShareGroupOffsets(ctx, group)
		if err = errors.Join(err, described.Error()); err != nil {
			return err
		}
		var finished int64
		described[group].Offsets.Each(func(o kadm.ShareOffset) { finished += max(o.StartOffset, 0) })
		if finished != int64(len(out.lines)) {
			return fmt.Errorf("the start offsets have passed %d of %d records", finished, len(out.lines))
		}
		return nil
	})
}
