package ecosystem

import "context"

// testFlink runs a job with the exactly-once sink. The second process has only the checkpoint to continue from: the job
// does not read its group's offsets.
func testFlink(ctx context.Context, e *environment) error {
	return e.testRunningCount(ctx, "flink", e.java("RunningCount"))
}
