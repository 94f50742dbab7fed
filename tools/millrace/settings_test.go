package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLaterSourcesOverrideEarlierOnes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("log.dirs=/file\nnum.partitions=2\nlog.retention.ms=2\nlisteners=PLAINTEXT://:1\nbroker.rack=file\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	s := settings{file: file, dev: true, listen: "[::1]:4", http: "off", set: []string{"num.partitions=5"}}
	props, err := s.properties([]string{"MILLRACE_NUM_PARTITIONS=3", "MILLRACE_LOG_RETENTION_HOURS=3", "MILLRACE_LISTENERS=PLAINTEXT://:3", "HOME=/"})
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{
		"group.initial.rebalance.delay.ms": "0",                   // --dev
		"log.dirs":                         "/file",               // the file over --dev
		"broker.rack":                      "file",                // the file
		"log.retention.hours":              "3",                   // the environment
		"log.retention.ms":                 "",                    // hidden by it
		"listeners":                        "PLAINTEXT://[::1]:4", // a flag
		"http.listen":                      "",                    // a flag
		"num.partitions":                   "5",                   // --set
	} {
		if props[key] != want {
			t.Errorf("%s is %q, want %q", key, props[key], want)
		}
	}
	if _, ok := props["http.listen"]; !ok {
		t.Error("--http off leaves the default")
	}
}

func TestAFileForKafkaWithoutALogDirGetsKafkasDefault(t *testing.T) {
	s := settings{file: filepath.Join(t.TempDir(), "server.properties")}
	if err := os.WriteFile(s.file, []byte("process.roles=broker,controller\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	if props, err := s.properties(nil); err != nil || props["log.dirs"] != "/tmp/kafka-logs" {
		t.Errorf("log.dirs %q, %v", props["log.dirs"], err)
	}
	if _, err := s.properties([]string{"STATE_DIRECTORY=/var/lib/millrace"}); err == nil || !strings.Contains(err.Error(), "log.dirs") {
		t.Errorf("a service with a private /tmp: %v", err)
	}
}

func TestListenAcceptsTheSyntaxOfListeners(t *testing.T) {
	s := settings{dev: true, listen: "PLAINTEXT://127.0.0.1:4"}
	if props, err := s.properties(nil); err != nil || props["listeners"] != "PLAINTEXT://127.0.0.1:4" {
		t.Errorf("listeners %q, %v", props["listeners"], err)
	}
}

// A copy of a node is tried beside it, with the node's own file.
func TestFlagsMoveTheWholeNode(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	content := "listeners=PLAINTEXT://:9092\nadvertised.listeners=PLAINTEXT://localhost:9092\nlog.dirs=/srv/kafka\nmetadata.log.dir=/srv/meta\n"
	if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	s := settings{file: file, dataDir: "/copy", listen: "127.0.0.1:19092"}
	props, err := s.properties(nil)
	if err != nil {
		t.Fatal(err)
	}
	if props["advertised.listeners"] != "" || props["metadata.log.dir"] != "" {
		t.Errorf("clients are sent to %q, the metadata log is in %q", props["advertised.listeners"], props["metadata.log.dir"])
	}
	props, err = s.properties([]string{"MILLRACE_ADVERTISED_LISTENERS=PLAINTEXT://other:1"})
	if err != nil || props["advertised.listeners"] != "PLAINTEXT://other:1" {
		t.Errorf("told apart: %q, %v", props["advertised.listeners"], err)
	}
}

func TestSetRefusesUnknownKeys(t *testing.T) {
	for key, ok := range map[string]bool{
		"log.durability": true, "log.durabilty": false, "num.replica.alter.log.dirs.threads": true, "ssl.keystore.location": true,
	} {
		s := settings{dev: true, set: []string{key + "=1"}}
		if _, err := s.properties(nil); (err == nil) != ok || err != nil && !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestVerifyAndDumpSayWhatIsWrong(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "00000000000000000000.log")
	if err := os.WriteFile(path, []byte(strings.Repeat("garbage ", 20)), 0o666); err != nil {
		t.Fatal(err)
	}
	if status, out := command(t, "verify", path); status != 1 || !strings.Contains(out, path+": at 0: ") || !strings.Contains(out, "problems found: 1") {
		t.Errorf("verify: %d\n%s", status, out)
	}
	if status, out := command(t, "dump", path); status != 1 || !strings.Contains(out, "at 0: ") {
		t.Errorf("dump: %d\n%s", status, out)
	}
	if status, out := command(t, "verify", t.TempDir()); status != 1 || !strings.Contains(out, "nothing to verify") {
		t.Errorf("verify of an empty directory: %d\n%s", status, out)
	}
	for _, verb := range []string{"dump", "verify"} {
		if status, _ := command(t, verb, filepath.Join(dir, "none")); status != 1 {
			t.Errorf("%s of nothing: %d", verb, status)
		}
		if status, out := command(t, verb); status != 1 || !strings.Contains(out, "missing PATH") {
			t.Errorf("%s without a path: %d\n%s", verb, status, out)
		}
	}
}

// Both ways in which people ask for the version answer the same, on one line.
func TestVersion(t *testing.T) {
	status, out := command(t, "version")
	if status != 0 || !strings.HasPrefix(out, "millrace ") || !strings.Contains(out, "pwritev2") || strings.Count(out, "\n") != 1 {
		t.Errorf("status %d: %q", status, out)
	}
	if _, flag := command(t, "--version"); flag != out {
		t.Errorf("--version says %q, version %q", flag, out)
	}
}
