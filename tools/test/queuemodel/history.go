package queuemodel

import (
	"fmt"
	"strings"
	"time"
)

// settings are those of a queue. Zero turns one off.
type settings struct {
	partitions     int32
	attempts       int
	lockMs         int64
	backoffMs      int64
	ttlMs          int64
	maxBytes       int64
	filter         string // the color of the jobs to deliver
	priorities     bool
	ordered        bool
	expiredLetters bool
}

const maxBackoffMs = 1000

// payload is what a producer sends.
type payload struct {
	id        int
	partition int32
	size      int // of the value
	key       string
	color     string
	priority  int
	delayMs   int64
	everyMs   int64 // of a schedule, whose delay gives the first occurrence
	ttlMs     int64
}

// A history outlasts a delay or a period of frequentMs, but not one of distantMs.
const frequentMs, distantMs = 1000, 3600_000

func (p payload) String() string { return fmt.Sprintf("#%d(%s)", p.id, nonzeroFields(p, "id")) }

// nonzeroFields formats a struct without the fields that are zero or are named.
func nonzeroFields(v any, without string) string {
	type payloadFields payload // without the method String
	if p, ok := v.(payload); ok {
		v = payloadFields(p)
	}
	var kept []string
	for field := range strings.FieldsSeq(strings.Trim(fmt.Sprintf("%+v", v), "{}")) {
		if name, value, _ := strings.Cut(field, ":"); name != without && value != "" && value != "0" && value != "false" {
			kept = append(kept, strings.TrimSuffix(field, ":true"))
		}
	}
	return strings.Join(kept, " ")
}

func clock(ms int64) string {
	if ms >= never {
		return "never"
	}
	return time.UnixMilli(ms).Format("15:04:05.000")
}

type action string

const (
	doSend        action = "send"
	doReceive     action = "receive"
	doAcknowledge action = "acknowledge"
	doDisconnect  action = "disconnect"
	doWait        action = "wait"
	doCommit      action = "commit"
	doAbort       action = "abort"
	doCancel      action = "cancel"
	doPurge       action = "purge"
	doTrim        action = "trim"
	doCount       action = "count"
	doList        action = "list"
	doRedrive     action = "redrive"
	doAlter       action = "alter"
	doFault       action = "fault"
)

// step is one operation. It is valid in any state, and does nothing if it does not apply, so any steps can be removed.
type step struct {
	action action
	index  int // in the history that the seed gives
	// n is the most jobs to receive, the milliseconds to wait, or the number of further steps that a fault overlaps.
	// Otherwise it picks one of the jobs, sessions or dead letters, where 0 means all.
	n int

	batch         []payload // to send
	transactional bool
	inSession     bool // receive with the Kafka protocol
	wholeBatches  bool // let the broker exceed n
	partition     int32
	verdict       verdict  // optional for a receive, which then gives it at once
	settings      settings // after an alter
}

func (s step) String() string {
	text := fmt.Sprint(s.action, " ", s.n)
	switch s.action {
	case doSend:
		text = fmt.Sprint("send ", s.batch)
	case doAlter:
		text = "alter to " + nonzeroFields(s.settings, "")
	case doCommit, doAbort, doPurge, doTrim, doCount, doList:
		text = string(s.action)
	}
	if s.transactional {
		text += " in a transaction"
	}
	if s.inSession {
		text += fmt.Sprintf(" in a session of partition %d", s.partition)
	}
	if s.wholeBatches {
		text += " in whole batches"
	}
	if s.verdict != 0 {
		text += ": " + s.verdict.String()
	}
	return text
}

// fault is what happens to the cluster at a step doFault.
type fault struct {
	crash bool
	node  int32 // 0: all
}

func (f fault) String() string {
	return map[bool]string{true: "crash of ", false: "restart of "}[f.crash] + map[bool]string{true: "all nodes", false: "one node"}[f.node == 0]
}

// history is the life of one queue. After its steps, the runner finishes all jobs.
type history struct {
	seed       uint64
	settings   settings
	steps      []step
	stopsEarly bool // the jobs are not finished, which makes shrinking faster
}

func (h history) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "  create a queue with %s\n", nonzeroFields(h.settings, ""))
	faults := faultsOf(h.seed)
	for _, s := range h.steps {
		if s.action == doFault {
			fmt.Fprintf(&b, "  %v, during the next %d steps\n", faults[0], s.n)
			faults = faults[1:]
		} else {
			fmt.Fprintf(&b, "  %v\n", s)
		}
	}
	return b.String()
}
