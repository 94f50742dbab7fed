package queues

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/display"
)

// RedriveReport describes a run. After an error it counts the records of the steps that were completed.
type RedriveReport struct {
	Sent      int64      `json:"sent"`
	Discarded int64      `json:"discarded,omitempty"`
	Sources   []Sent     `json:"sources"`
	Unusable  []Unusable `json:"skipped"`        // the first maxListed
	Kept      int64      `json:"kept,omitempty"` // the number of all Unusable dead letters
	// More says that the run has ended at a limit, before the end that the topic had at its start.
	More          bool `json:"more"`
	Transactional bool `json:"transactional"` // false in a dry run
	DryRun        bool `json:"dry_run"`
}

// Sent counts the records of one source.
type Sent struct {
	Topic   string `json:"topic"`
	Group   string `json:"group"`
	Records int64  `json:"records"`
}

func (r *RedriveReport) count(s Source) {
	i := slices.IndexFunc(r.Sources, func(sent Sent) bool { return Source{sent.Topic, sent.Group} == s })
	if i < 0 {
		i, r.Sources = len(r.Sources), append(r.Sources, Sent{Topic: s.Topic, Group: s.Group})
	}
	r.Sources[i].Records++
	r.Sent++
}

// Unusable is a dead letter that cannot be sent back. It stays unfinished. The first one is the error of a run,
// unless the request says Skip.
type Unusable struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Reason    string `json:"reason"`
	cause     error
}

func (u Unusable) Unwrap() error { return u.cause }

func (u Unusable) Error() string {
	return fmt.Sprintf("the dead letter %s cannot be sent back, and is kept: %s", Place{u.Partition, u.Offset}, u.Reason)
}

// Denial names the right that the caller lacks, in the words of `millrace acl allow`.
type Denial struct {
	Operation, Kind, Name string
	cause                 error
}

func (d *Denial) Error() string {
	return fmt.Sprintf("the right to %s %s is missing", d.Operation, strings.TrimSpace(d.Kind+" "+d.Name))
}

// Command returns the command that gives a principal the right.
func (d *Denial) Command(principal string) string {
	return display.AllowCommand(principal, d.Operation, display.ResourceFlag(d.Kind, d.Name))
}

func (d *Denial) Unwrap() error { return d.cause }

// asDenial returns any other error as it is.
func asDenial(err error, operation, kind, name string) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) {
		return &Denial{operation, kind, name, err}
	}
	return err
}
