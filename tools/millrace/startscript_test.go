package main

import (
	"maps"
	"strings"
	"testing"
)

func TestOnlyALoopThatRunsItsScriptIsAWait(t *testing.T) {
	for command, want := range map[string]scriptWait{
		"while [ ! -f /s.sh ]; do sleep 0.1; done; /s.sh":                    {Script: "/s.sh"},
		"while [ ! -f /s.sh ]; do sleep 0.1; done; bash /s.sh":               {Script: "/s.sh"},
		"echo 'Waiting...'; while [ ! -f /s.sh ]; do sleep 0.1; done; /s.sh": {Script: "/s.sh", Greeting: "Waiting..."},
		"while [ ! -f /s.sh ]; do sleep 0.1; done; /other.sh":                {},
		"nc -z localhost 9092": {},
	} {
		if got, ok := parseScriptWait([]string{"/bin/sh", "-c", command}); got != want || ok != (want != scriptWait{}) {
			t.Errorf("%s: %+v, %t", command, got, ok)
		}
	}
}

const scriptWithEveryKindOfLine = `#!/bin/bash
  echo 'clientPort=2181' > zookeeper.properties
  zookeeper-server-start zookeeper.properties &
  export KAFKA_ZOOKEEPER_CONNECT='localhost:2181'
source /etc/confluent/docker/bash-config
export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://$(hostname -i | cut -d' ' -f1):9092
echo Starting Kafka
sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure
echo 'kafka-storage format --ignore-formatted -t "$(kafka-storage random-uuid)" -c /etc/kafka/kafka.properties' >> /etc/confluent/docker/configure
echo '' > /etc/confluent/docker/ensure
/etc/confluent/docker/configure
/etc/confluent/docker/launch
`

func TestAScriptGivesItsVariables(t *testing.T) {
	got, err := parseStartScript(scriptWithEveryKindOfLine, "10.0.0.2")
	want := map[string]string{"KAFKA_ZOOKEEPER_CONNECT": "localhost:2181", "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:32768,BROKER://10.0.0.2:9092"}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestAScriptThatDoesMoreThanStartABrokerIsRefused(t *testing.T) {
	const run = "\n/etc/kafka/docker/run \n"
	for _, script := range []string{
		"export A=secret",
		"export A=$secret" + run,
		"export A=b;secret" + run,
		run + "export A=secret",
		"kafka-topics --create --topic secret" + run,
		`echo 'kafka-storage format --ignore-formatted -t "a" -c f --add-scram "secret"' >> /etc/confluent/docker/configure` + run,
	} {
		if _, err := parseStartScript(script, ""); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", script, err)
		}
	}
}

func FuzzParseStartScript(f *testing.F) {
	f.Add(scriptWithEveryKindOfLine)
	f.Fuzz(func(t *testing.T, text string) {
		parseScriptWait([]string{"sh", "-c", text})
		if _, err := parseStartScript(text, "10.0.0.2"); err == nil && !strings.Contains(text, "/docker/") {
			t.Errorf("%q starts no broker", text)
		}
	})
}
