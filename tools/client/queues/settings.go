package queues

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/tools/client/configtable"
)

// Settings are the options of a queue. Begin with DefaultSettings. Fields describes each of them.
type Settings struct {
	Partitions        int64  `json:"partitions"` // 0: one, or as many as an existing topic has
	Replicas          int64  `json:"replicas"`   // 0: the cluster's default
	Attempts          int64  `json:"attempts"`
	BackoffMs         int64  `json:"backoff_ms"` // 0: none
	MaxBackoffMs      int64  `json:"max_backoff_ms"`
	LockMs            int64  `json:"lock_ms"` // 0: the cluster's default
	TTLMs             int64  `json:"ttl_ms"`  // 0: none
	DeadLetterExpired bool   `json:"dead_letter_expired"`
	Priorities        bool   `json:"priorities"`
	Ordered           bool   `json:"ordered"`
	MaxBytes          int64  `json:"max_bytes"`     // of each partition; 0: no limit
	MaxJobBytes       int64  `json:"max_job_bytes"` // 0: 1 MiB, or the limit of an existing topic
	Filter            string `json:"filter"`
}

// DefaultSettings returns the settings of a queue for which none are given.
func DefaultSettings() Settings {
	return Settings{Attempts: 5, BackoffMs: time.Second.Milliseconds(), MaxBackoffMs: time.Hour.Milliseconds()}
}

// The bounds of MaxJobBytes. It also limits batches, so a lower value would refuse those of clients with default settings.
// With a higher one, a dead letter could exceed the 15 MiB that a broker can write.
const leastJobBytes, mostJobBytes = 1 << 20, 7 << 20

// deadLetterBytes returns the size that no dead letter of a job exceeds. A letter has further headers, and a longer name for
// each of the job's own that begins with "millrace.".
func deadLetterBytes(jobBytes int64) int64 { return 2*min(jobBytes, mostJobBytes) + 64<<10 }

// Unit says how a setting is written as text.
type Unit int

// The units of settings.
const (
	UnitCount Unit = iota
	UnitDuration
	UnitSize
	UnitSwitch // true or false
	UnitText
)

// Field is one setting as the flag of a command and the field of a form.
type Field struct {
	Name, Label, Help string
	Unit              Unit
	// Optional means that the zero value leaves the choice to the cluster. For other fields it means "none".
	Optional bool

	config  string              // that stores it, if it has one of its own
	most    int64               // of a number
	pointer func(*Settings) any // *int64, *bool or *string
}

// Fields lists all settings.
var Fields = []Field{
	{"attempts", "Attempts", "how often a job is delivered before it becomes a dead letter",
		UnitCount, false, attemptsConfig, math.MaxInt16, func(s *Settings) any { return &s.Attempts }},
	{"backoff", "Back-off", "the wait after a job's first failure, which doubles with each further one",
		UnitDuration, false, backoffConfig, math.MaxInt32, func(s *Settings) any { return &s.BackoffMs }},
	{"max-backoff", "Longest back-off", "the longest wait between two attempts",
		UnitDuration, false, maxBackoffConfig, math.MaxInt32, func(s *Settings) any { return &s.MaxBackoffMs }},
	{"lock", "Lock", "how long a worker may hold a job without extending its lock; a cluster's default is 30s, and its default range 15s to 1h",
		UnitDuration, true, lockConfig, math.MaxInt32, func(s *Settings) any { return &s.LockMs }},
	{"ttl", "Time to live", "the age at which a job expires and is dropped",
		UnitDuration, false, ttlConfig, math.MaxInt64 / int64(time.Millisecond), func(s *Settings) any { return &s.TTLMs }},
	{"dead-letter-expired", "Keep expired jobs as dead letters", "keep expired jobs as dead letters",
		UnitSwitch, false, expiredConfig, 0, func(s *Settings) any { return &s.DeadLetterExpired }},
	{"priorities", "Priorities", "deliver jobs of a higher priority first",
		UnitSwitch, false, "", 0, func(s *Settings) any { return &s.Priorities }},
	{"ordered", "Order by key", "deliver the jobs with the same key one at a time, in order",
		UnitSwitch, false, orderedConfig, 0, func(s *Settings) any { return &s.Ordered }},
	{"max-bytes", "Size limit", "the size of a partition's unfinished jobs at which producers have to wait",
		UnitSize, false, maxBytesConfig, math.MaxInt64, func(s *Settings) any { return &s.MaxBytes }},
	{"max-job-bytes", "Largest job", "the size of the largest job before compression, from 1MiB (the default) to 7MiB",
		UnitSize, true, batchBytesConfig, math.MaxInt32, func(s *Settings) any { return &s.MaxJobBytes }},
	{"filter", "Filter", "deliver only the jobs that match this selector, and make dead letters of the others",
		UnitText, false, config.ShareFilter, 0, func(s *Settings) any { return &s.Filter }},
	{"partitions", "Partitions", "the number of partitions; the default of one serves any number of workers",
		UnitCount, true, "", math.MaxInt32, func(s *Settings) any { return &s.Partitions }},
	{"replicas", "Replicas", "the replication factor; the default is the cluster's",
		UnitCount, true, "", math.MaxInt16, func(s *Settings) any { return &s.Replicas }},
}

// none is the text of a setting that is turned off.
const none = "none"

// Text returns the field's value as Set takes it. It is empty for an optional value that is not given.
func (f Field) Text(s Settings) string {
	switch p := f.pointer(&s).(type) {
	case *bool:
		return strconv.FormatBool(*p)
	case *string:
		if *p != "" {
			return *p
		}
	case *int64:
		switch plain := strconv.FormatInt(*p, 10); {
		case *p == 0 && f.Optional:
			return ""
		case f.Unit == UnitCount:
			return plain
		case *p != 0 && f.Unit == UnitSize:
			return configtable.All().TopicOption(maxBytesConfig).WithUnit(plain)
		case *p != 0:
			return configtable.All().TopicOption(ttlConfig).WithUnit(plain)
		}
	}
	return none
}

// Set parses the field's value. An empty text and "none" are the zero value.
func (f Field) Set(s *Settings, text string) (err error) {
	if text = strings.TrimSpace(text); text == none {
		text = ""
	}
	switch p := f.pointer(s).(type) {
	case *string:
		*p = text
	case *bool:
		if *p = text == "true" || text == "on"; !*p && text != "" && text != "false" {
			return errors.New("must be true or false")
		}
	case *int64:
		*p, err = f.parseNumber(text)
	}
	return err
}

func (f Field) parseNumber(text string) (int64, error) {
	switch {
	case text == "":
		return 0, nil
	case f.Unit == UnitSize:
		return config.ParseSize(text)
	case f.Unit == UnitDuration:
		d, err := config.ParseDuration(text)
		if err == nil && d%time.Millisecond != 0 {
			err = errors.New("must be a whole number of milliseconds")
		}
		return d.Milliseconds(), err
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 1 {
		return 0, errors.New("must be a whole number of at least 1")
	}
	return n, nil
}

// Check refuses what no cluster would accept.
func (s Settings) Check() error {
	for _, f := range Fields {
		if n, ok := f.pointer(&s).(*int64); ok && (*n < 0 || *n > f.most) {
			return invalidSetting(f.Name, "%s is out of range", f.Text(s))
		}
	}
	switch {
	case s.Ordered && s.Priorities:
		return invalidSetting("ordered", "a queue cannot be ordered and have priorities, because an urgent job would overtake the earlier ones of its key")
	case s.BackoffMs > s.MaxBackoffMs:
		return invalidSetting("backoff", "it exceeds the longest back-off; raise that too")
	case s.MaxJobBytes != 0 && (s.MaxJobBytes < leastJobBytes || s.MaxJobBytes > mostJobBytes):
		return invalidSetting("max-job-bytes", "it must be from 1MiB to 7MiB")
	}
	return nil
}

// Difference is a setting with two values.
type Difference struct {
	Setting string `json:"setting"`
	Old     string `json:"old"`
	New     string `json:"new"`
}

// differences leaves out the optional settings that next does not give.
func (s Settings) differences(next Settings) []Difference {
	all := []Difference{}
	for _, f := range Fields {
		if d := (Difference{f.Name, f.Text(s), f.Text(next)}); d.New != "" && d.Old != d.New {
			all = append(all, d)
		}
	}
	return all
}

// The configs of which a queue consists.
const (
	consumedConfig    = "retention.consumed.groups"
	ttlConfig         = "message.ttl.ms"
	maxBytesConfig    = "queue.max.bytes"
	batchBytesConfig  = "max.message.bytes"
	recordBytesConfig = "max.decompressed.message.bytes"
	timestampsConfig  = "message.timestamp.type"

	attemptsConfig    = "share.delivery.count.limit"
	backoffConfig     = "share.retry.backoff.ms"
	maxBackoffConfig  = "share.retry.backoff.max.ms"
	lockConfig        = "share.record.lock.duration.ms"
	orderedConfig     = config.ShareOrdered
	isolationConfig   = "share.isolation.level"
	expiredConfig     = "errors.deadletterqueue.expired.enable"
	letterTopicConfig = "errors.deadletterqueue.topic.name"
	copyRecordConfig  = "errors.deadletterqueue.copy.record.enable"
	copyHeadersConfig = "errors.deadletterqueue.copy.headers.enable"
)

// brokerTimestamps makes the age and the TTL of a job count from its acceptance. With the producer's timestamps, a clock that is
// behind would make jobs expire at once.
const brokerTimestamps = "LogAppendTime"

// wanted maps configs to the values that they should have. An empty value means that the config should not be set.
type wanted map[string]string

// safeGroupConfigs returns the group configs that all queues have.
func safeGroupConfigs(deadLetterTopic string) wanted {
	return wanted{
		"share.auto.offset.reset": "earliest", isolationConfig: "read_committed",
		letterTopicConfig: deadLetterTopic, copyRecordConfig: "true", copyHeadersConfig: "true",
	}
}

// groupConfigs returns the group configs that depend on the settings.
func (s Settings) groupConfigs() wanted {
	w := wanted{
		attemptsConfig: fmt.Sprint(s.Attempts), backoffConfig: fmt.Sprint(s.BackoffMs), maxBackoffConfig: fmt.Sprint(s.MaxBackoffMs),
		lockConfig: unlessZero(s.LockMs), config.ShareFilter: s.Filter, orderedConfig: "", expiredConfig: "",
	}
	if s.Ordered {
		w[orderedConfig] = "key"
	}
	if s.DeadLetterExpired {
		w[expiredConfig] = "true"
	}
	return w
}

// topicConfigs returns the topic configs that depend on the settings, for a topic that has the given features.
func (s Settings) topicConfigs(features []string) wanted {
	features = including(features, "delay", "ttl")
	if s.Priorities {
		features = including(features, "priority")
	} else {
		features = slices.DeleteFunc(features, func(f string) bool { return f == "priority" })
	}
	// Without the limit on a decompressed record, a job could be too large for any dead-letter topic.
	return wanted{
		queueconfig.FeaturesConfig: strings.Join(features, ","), ttlConfig: unlessZero(s.TTLMs), maxBytesConfig: unlessZero(s.MaxBytes),
		batchBytesConfig: unlessZero(s.MaxJobBytes), recordBytesConfig: unlessZero(s.MaxJobBytes),
		timestampsConfig: brokerTimestamps,
	}
}

func unlessZero(n int64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

// including returns a copy of list with those of the items that it lacks.
func including(list []string, items ...string) []string {
	list = slices.Clone(list)
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}
