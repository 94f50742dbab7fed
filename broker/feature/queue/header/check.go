package header

import (
	"fmt"

	"millrace/broker/feature/queue/queueconfig"
	"millrace/segment/batch"
)

// CheckedFeatures are the features that have headers.
const CheckedFeatures = queueconfig.FeatureDelay | queueconfig.FeatureTTL | queueconfig.FeaturePriority

// A DeliverAt from leastUnixSeconds up to LeastDeliverAt is a time before 1974. It is most likely in seconds, and the record
// would be delivered at once. Smaller values, such as 0, do mean at once.
const (
	leastUnixSeconds = 1e9
	LeastDeliverAt   = 1e11
)

// Checker checks the records of one produced batch. It ignores the headers of features that the topic lacks.
type Checker struct {
	checked    Set
	maxDelayMs int64
	nowMs      int64

	delayed   bool
	validCron string // the latest expression that passed, because a batch tends to repeat one
	parsed    int    // expressions
}

// NewChecker returns a Checker for a batch that arrives at the given time.
func NewChecker(cfg queueconfig.Topic, nowMs int64) *Checker {
	c := &Checker{maxDelayMs: cfg.MaxDelayMs, nowMs: nowMs}
	if cfg.Features.Has(queueconfig.FeatureDelay) {
		c.checked |= Delaying
	}
	if cfg.Features.Has(queueconfig.FeatureTTL) {
		c.checked |= HasTTLMs
	}
	if cfg.Features.Has(queueconfig.FeaturePriority) {
		c.checked |= HasPriority
	}
	return c
}

// Delayed reports whether a checked record is delayed.
func (c *Checker) Delayed() bool { return c.delayed }

// Check returns nil, or an error that names the header for which the record must be refused. It allocates only for an
// error or a new cron expression.
func (c *Checker) Check(r batch.Record) error {
	var v Values
	for key, value := range r.AllHeaders() {
		switch h := lookup(key) & c.checked; {
		case h == 0:
		case v.Has(h):
			return fmt.Errorf("header %s occurs more than once", string(key))
		case !v.set(h, value):
			return fmt.Errorf("header %s must be %s, but is %.40q", string(key), expected(h), string(value))
		}
	}
	if !v.Delayed() {
		return nil
	}
	c.delayed = true
	switch {
	case v.Has(HasDelayMs) && v.Has(HasDeliverAt):
		return fmt.Errorf("headers %s and %s cannot be used together", DelayMs, DeliverAt)
	case v.DeliverAt >= leastUnixSeconds && v.DeliverAt < LeastDeliverAt:
		return fmt.Errorf("header %s must be in milliseconds, but %d looks like seconds", DeliverAt, v.DeliverAt)
	case v.DelayMs > c.maxDelayMs:
		return c.tooLong(DelayMs, v.DelayMs)
	case v.DeliverAt-c.nowMs > c.maxDelayMs:
		return c.tooLong(DeliverAt, v.DeliverAt-c.nowMs)
	case v.Has(HasCron) && string(v.Cron) != c.validCron:
		return c.checkCron(v.Cron)
	}
	return nil
}

// maxExpressions bounds the time that checking a batch takes. A compressed batch can hold a million expressions.
const maxExpressions = 10_000

func (c *Checker) checkCron(text []byte) error {
	if c.parsed++; c.parsed > maxExpressions {
		return fmt.Errorf("header %s may change at most %d times in one batch", Cron, maxExpressions)
	}
	schedule, err := ParseCron(text)
	if err != nil {
		return fmt.Errorf("header %s is not a valid cron expression: %.200q", Cron, err.Error())
	}
	switch next, ok := schedule.Next(c.nowMs); {
	case !ok:
		return fmt.Errorf("header %s has no occurrence", Cron)
	case next-c.nowMs > c.maxDelayMs:
		return c.tooLong(Cron, next-c.nowMs)
	}
	c.validCron = string(text)
	return nil
}

func (c *Checker) tooLong(name string, delayMs int64) error {
	return fmt.Errorf("header %s asks for a delay of %d ms, but queue.delay.max.ms is %d", name, delayMs, c.maxDelayMs)
}

// expected describes the well-formed values of a header.
func expected(h Set) string {
	switch h {
	case HasDelayMs:
		return "a number of milliseconds in decimal digits"
	case HasDeliverAt:
		return "the milliseconds since 1970 in decimal digits"
	case HasTTLMs:
		return "a positive number of milliseconds in decimal digits"
	case HasPriority:
		return "a decimal digit from 0 to 9"
	}
	return fmt.Sprintf("a cron expression of at most %d bytes", MaxCronBytes)
}
