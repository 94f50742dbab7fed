package ecosystem

import "context"

// testQuix runs Quix Streams with exactly-once processing and a state store that has a changelog topic.
func testQuix(ctx context.Context, e *environment) error {
	return e.testRunningCount(ctx, "quix", e.python("quix/running_count.py"))
}
