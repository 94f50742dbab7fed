package ecosystem

import "context"

// testSpark runs a Structured Streaming query from one topic to another. Spark's sink has no transactions and repeats
// records after a failure, so nothing is killed. PySpark's JVM exits when the Python process has ended.
func testSpark(ctx context.Context, e *environment) error {
	command := append([]string{"env", "SPARK_SUBMIT_OPTS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Djava.io.tmpdir=" + e.dir},
		e.python("spark/upper_case.py", e.cluster.Bootstrap(), "lower", "upper", e.dir, e.installed+"/lib")...)
	_, err := e.testUpperCase(ctx, "spark", command)
	return err
}
