package registry

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"millrace/broker/feature/schema/schemas"
	"millrace/net/fair"
)

const (
	// smallBodyBytes is the size up to which a body is not worth counting.
	smallBodyBytes = 16 << 10

	smallRequests, smallRequestsOfUser = 32, 6
	largeRequests, largeRequestsOfUser = 2, 1
)

// admission bounds the requests in progress. Few may be large, because a response takes several times its size in memory, and because
// all requests that are passed on must fit into the window of the connection to the leader.
type admission struct{ small, large *fair.Semaphore }

func newAdmission() admission {
	return admission{fair.NewSemaphore(smallRequests, smallRequestsOfUser), fair.NewSemaphore(largeRequests, largeRequestsOfUser)}
}

// run calls f when it is the caller's turn, or reports false if that does not come in time. The wait and f share one requestTimeout.
func (a admission) run(ctx context.Context, from *caller, q schemas.Request, f func(context.Context)) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if from != nil { // the cache bounds the requests of brokers
		slots := a.small
		if len(q.Body) > smallBodyBytes || isListing(q) {
			slots = a.large
		}
		if slots.Acquire(ctx, from.user(), 1) != nil {
			return false
		}
		defer slots.Release(from.user(), 1)
	}
	f(ctx)
	return true
}

// isListing reports whether the size of the response grows with the number of subjects.
func isListing(q schemas.Request) bool {
	path, _ := splitTarget(q.Target)
	if q.Method != http.MethodGet || len(path) == 0 {
		return false
	}
	last := path[len(path)-1]
	return last == "schemas" || last == "subjects" || last == "versions" && path[0] == "schemas"
}

// splitTarget returns the escaped segments of the path, and the query.
func splitTarget(target string) (path []string, query string) {
	target, query, _ = strings.Cut(target, "?")
	return slices.DeleteFunc(strings.Split(target, "/"), func(segment string) bool { return segment == "" }), query
}
