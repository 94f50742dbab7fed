package workers

import (
	"cmp"
	"slices"
	"time"

	"millrace/broker/base/extension"
)

const (
	// MaxListed bounds the workers in a List.
	MaxListed = 1000
	// Timeout is how long a worker that holds no job is listed after it has asked for jobs. It exceeds the longest wait of the HTTP
	// API, during which a request may not reach any leader.
	Timeout = 70 * time.Second
)

// Call names a queue. It needs Describe on the topic and on the group.
var Call = extension.Call[struct{}, List]{Type: 103, Needs: extension.DescribeTopic}

// Identity tells workers apart. Those without a session count as one if they have the same user, host and client ID.
type Identity struct {
	ID     string `json:"id"`   // the member ID of a session, or empty
	User   string `json:"user"` // the principal
	Client string `json:"client_id"`
	Host   string `json:"host"`
}

// Worker is a client that holds jobs of a queue, or has asked for some lately.
type Worker struct {
	Identity
	Held       int64 `json:"held"`         // the jobs that it has locked
	LastSeenMs int64 `json:"last_seen_ms"` // the time since it has asked for jobs
}

// List has the workers that hold most jobs first.
type List struct {
	Workers   []Worker `json:"workers"`
	Truncated bool     `json:"truncated,omitzero"` // there are more than MaxListed
}

// Merge returns one List with the workers of all lists, which need be neither sorted nor bounded.
func Merge(lists ...List) (all List) {
	index := map[Identity]int{}
	for _, l := range lists {
		all.Truncated = all.Truncated || l.Truncated
		for _, w := range l.Workers {
			if i, found := index[w.Identity]; found {
				known := &all.Workers[i]
				known.Held, known.LastSeenMs = known.Held+w.Held, min(known.LastSeenMs, w.LastSeenMs)
			} else {
				index[w.Identity], all.Workers = len(all.Workers), append(all.Workers, w)
			}
		}
	}
	slices.SortFunc(all.Workers, func(a, b Worker) int {
		return cmp.Or(cmp.Compare(b.Held, a.Held),
			cmp.Compare(a.User, b.User), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Client, b.Client), cmp.Compare(a.ID, b.ID))
	})
	if len(all.Workers) > MaxListed {
		all.Workers, all.Truncated = all.Workers[:MaxListed], true
	}
	return all
}
