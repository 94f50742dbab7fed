package main

import (
	"os"
	"slices"
	"testing"
)

func expand(script string) string {
	return os.Expand(script, func(name string) string { return map[string]string{"HOSTNAME": "node", "PORT": "19092"}[name] })
}

func TestCommonHealthChecksAreUnderstood(t *testing.T) {
	ready, open := healthCheck{"localhost:9092", true}, healthCheck{"localhost:9092", false}
	for script, want := range map[string]healthCheck{
		"kafka-topics.sh --bootstrap-server localhost:9092 --list":                                          ready,
		"/opt/kafka/bin/kafka-topics.sh --list --bootstrap-server=localhost:9092 > /dev/null 2>&1":          ready,
		"kafka-broker-api-versions --bootstrap-server localhost:9092 --command-config /c || exit 1":         ready,
		"unset JMX_PORT; KAFKA_OPTS='' kafka-cluster.sh cluster-id --bootstrap-server localhost:9092,b:1":   ready,
		"kafka-metadata-quorum --bootstrap-server PLAINTEXT://localhost:9092 describe --status &>/dev/null": ready,
		"cub kafka-ready -b localhost:9092 1 20":                                                            ready,
		"kafka-topics --bootstrap-server $(hostname):${PORT} --list":                                        {"node:19092", true},
		"nc -z localhost 9092 || exit -1":                                                                   open,
		"nc -vz -w 2 localhost 9092 && echo ok":                                                             open,
		`timeout 5 bash -c "echo > /dev/tcp/localhost/9092"`:                                                open,
		"bash -c 'exec 3<>/dev/tcp/localhost/9092'":                                                         open,
		"(</dev/tcp/localhost/9092) 2>/dev/null":                                                            open,
	} {
		got, err := parseHealthChecks([]string{"/bin/sh", "-c", script}, expand)
		if err != nil || !slices.Equal(got, []healthCheck{want}) {
			t.Errorf("%s: got %v, %v", script, got, err)
		}
	}
	got, err := parseHealthChecks([]string{"nc", "-z", "localhost", "9092"}, expand)
	if err != nil || !slices.Equal(got, []healthCheck{open}) {
		t.Errorf("without a shell: got %v, %v", got, err)
	}
}

func TestACommandThatIsNotJustAHealthCheckIsRefused(t *testing.T) {
	for _, script := range []string{
		"", "exit 0", "sleep 5", "/scripts/init.sh", "nc -l 9092", "kafka-topics --list",
		"kafka-topics --bootstrap-server a:1 --create --topic t",
		"kafka-topics --bootstrap-server a:1 --describe --topic t",
		"kafka-topics --bootstrap-server a:1 --list | grep t",
		"kafka-topics --bootstrap-server a:1 --list > topics.txt",
		"kafka-topics --bootstrap-server a:1 --list\nkafka-topics --bootstrap-server a:1 --create --topic t",
		"cub kafka-ready -b a:1 1 20 && kafka-acls --add",
		"kafka-cluster unregister --bootstrap-server a:1 --id 1",
	} {
		if got, err := parseHealthChecks([]string{"sh", "-c", script}, expand); err != errUnknownCheck {
			t.Errorf("%q: got %v, %v", script, got, err)
		}
	}
}

func FuzzParseHealthChecks(f *testing.F) {
	f.Add("nc -z localhost 9092 || exit 1")
	f.Add("kafka-topics --list --bootstrap-server")
	f.Fuzz(func(t *testing.T, script string) {
		if checks, err := parseHealthChecks([]string{"sh", "-c", script}, expand); err == nil && len(checks) == 0 {
			t.Error("a health check passes without a test")
		}
	})
}
