package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Names of the contenders.
const (
	ours         = "millrace"
	oursBefore   = "millrace-before"
	rival        = "kafka"
	rivalFlushed = "kafka-flushed"
	rocketmq     = "rocketmq"
	rabbit       = "rabbitmq"
)

// contender is a broker with its settings.
type contender struct {
	name    string   // in rows and tables
	program string   // name in bench/peers; defaults to name
	sets    []string // settings, KEY=VALUE
	flags   []string // further arguments of bench/peers
	client  client   // the load client that drives it
	// renewed contenders restart empty for each measurement, because they do not free the data of deleted topics.
	renewed bool
	// onRequest contenders take part only if --peers names them.
	onRequest bool
}

// client is the program that drives a contender.
type client string

const (
	kafkaClient  client = ""         // bench/loadgen
	rocketClient client = "rocketmq" // RocketLoad
	rabbitClient client = "rabbitmq" // bench/mqload
)

// soonDeleted makes Kafka and Millrace delete files after one second instead of sixty.
const soonDeleted = "log.segment.delete.delay.ms=1000"

// earlyTasks lets Kafka delete files in the first 30 seconds after its start.
const earlyTasks = "log.initial.task.delay.ms=1000"

// known lists all contenders.
var known = []contender{
	{name: rival, sets: []string{soonDeleted, earlyTasks}},
	{name: rivalFlushed, program: "kafka", sets: []string{soonDeleted, earlyTasks, "log.flush.interval.messages=1"}},
	{name: ours, sets: []string{soonDeleted}},
	{name: oursBefore, program: "millrace", sets: []string{soonDeleted}},
	{name: rocketmq, client: rocketClient, renewed: true},
	{name: rabbit, client: rabbitClient},
}

// the returns the known contenders with the given names, in that order.
func the(names ...string) []contender {
	out, _ := pick(known, strings.Join(names, ",")) // the names are constants
	return out
}

// earlierBuild returns the contender that runs the binary which --before names.
func earlierBuild(binary string) (contender, error) {
	binary, err := filepath.Abs(binary)
	if err == nil {
		_, err = os.Stat(binary)
	}
	if err != nil {
		return contender{}, fmt.Errorf("--before: %w", err)
	}
	c := the(oursBefore)[0]
	c.flags = []string{"--bin", binary}
	return c, nil
}

// optional marks contenders as taking part on request only.
func optional(cs []contender) []contender {
	for i := range cs {
		cs[i].onRequest = true
	}
	return cs
}

// namesOf returns the names of cs. If byDefault is set, it omits contenders that take part only on request.
func namesOf(cs []contender, byDefault bool) []string {
	var out []string
	for _, c := range cs {
		if !byDefault || !c.onRequest {
			out = append(out, c.name)
		}
	}
	return out
}

// pick returns the contenders in the comma-separated list names, in that order.
func pick(all []contender, names string) ([]contender, error) {
	var out []contender
	for n := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(all, func(c contender) bool { return c.name == n })
		if i < 0 {
			return nil, fmt.Errorf("--peers: unknown peer %q; want one of %v", n, namesOf(all, false))
		}
		out = append(out, all[i])
	}
	return out, nil
}
