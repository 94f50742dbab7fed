package queues

import (
	"context"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/display"
)

// Figures are the Jobs of a queue as they are shown. All are unknown if a partition could not be counted, because the sum of the
// others would be mistaken for the total.
type Figures struct {
	Ready         display.Optional `json:"ready"`
	Locked        display.Optional `json:"locked"`
	Retrying      display.Optional `json:"retrying"`
	Delayed       display.Optional `json:"delayed"`
	DeadLettering display.Optional `json:"dead_lettering"` // given up or expired, and not yet written as dead letters
	OldestAgeMs   display.Optional `json:"oldest_age_ms"`  // unknown also if there is no job
	DeliveryRate  Rate             `json:"delivery_rate"`
	AcceptRate    Rate             `json:"accept_rate"`
	FailureRate   Rate             `json:"failure_rate"`
	Exact         bool             `json:"exact"`
	// OldestAgeAtLeast means that OldestAgeMs is a lower bound.
	OldestAgeAtLeast bool `json:"oldest_age_at_least,omitzero"`
	// DeadLetterObstacle says why dead letters cannot be written at present.
	DeadLetterObstacle string `json:"dead_letter_obstacle,omitempty"`
}

var unknownFigures = Figures{display.None, display.None, display.None, display.None, display.None, display.None, -1, -1, -1, false, false, ""}

func (j Jobs) figures() Figures {
	if j.Err != nil {
		return unknownFigures
	}
	f := Figures{
		Ready: display.Optional(j.Ready), Locked: display.Optional(j.Locked), Retrying: display.Optional(j.Retrying),
		Delayed: display.Optional(j.Delayed), DeadLettering: display.Optional(j.DeadLettering), OldestAgeMs: display.Optional(j.OldestAgeMs),
		DeliveryRate: Rate(j.DeliveryRate), AcceptRate: Rate(j.AcceptRate), FailureRate: Rate(j.FailureRate), Exact: j.Exact(),
		OldestAgeAtLeast: j.AgeAtLeast, DeadLetterObstacle: j.DeadLetterObstacle,
	}
	if j.Ready+j.Locked+j.Retrying == 0 || j.AgeUnknown() {
		f.OldestAgeMs, f.OldestAgeAtLeast = display.None, false
	}
	return f
}

// Unfinished returns the number of all jobs that the queue has.
func (f Figures) Unfinished() display.Optional {
	if f.Ready < 0 {
		return display.None
	}
	return f.Ready + f.Locked + f.Retrying + f.Delayed + f.DeadLettering
}

// countUnfinished returns the number of a queue's jobs, which is unknown after an error.
func countUnfinished(ctx context.Context, client *kgo.Client, queue string) (display.Optional, error) {
	jobs, err := Counts(ctx, client, queue, queue)
	return jobs.figures().Unfinished(), err
}

// countLetters returns the number of dead letters in a topic, which may be an upper bound. It is unknown after an error, and if
// topic is empty.
func countLetters(ctx context.Context, client *kgo.Client, topic string) display.Optional {
	n, err := CountDeadLetters(ctx, client, topic)
	if err != nil {
		return display.None
	}
	return display.Optional(n.Letters)
}

// Rate is a number of events each second. A negative one is unknown, as for display.Optional.
type Rate float64

func (r Rate) String() string {
	if r < 0 {
		return display.None.String()
	}
	return strings.TrimSuffix(strconv.FormatFloat(float64(r), 'f', 1, 64), ".0")
}

// MarshalJSON implements json.Marshaler.
func (r Rate) MarshalJSON() ([]byte, error) {
	if r < 0 {
		return display.None.MarshalJSON()
	}
	return strconv.AppendFloat(nil, math.Round(float64(r)*1000)/1000, 'f', -1, 64), nil
}

// Quantity returns a text such as "3 jobs" for a number that may be unknown.
func Quantity(n display.Optional, noun string) string {
	if n < 0 {
		return "an unknown number of " + noun + "s"
	}
	return display.Plural(int64(n), noun)
}
