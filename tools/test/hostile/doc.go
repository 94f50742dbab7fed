// Package hostile checks that no client can stop a node or starve another user.
//
// It starts three nodes with a memory limit of 1 GiB each. Two users then send the costliest well-formed requests that
// the test can build: a tenant with all rights on one prefix, and a user without any ACL. A third, quiet user produces,
// fetches, commits, logs in, registers schemas and reads from the remote store all the while.
//
// The attacks are generated, so that new APIs and routes join the test by themselves:
//
//   - requests.go fills the request of every row of the API table in several shapes, up to the row's declared bound and
//     far beyond it.
//   - http.go does the same for every route of the HTTP API's description and of the console.
//   - controller.go sends those requests to the controller listener too, and leaves connections to it idle.
//   - kerberos.go sends large, malformed, unfinished and very many Kerberos logins. It needs a KDC, so --short leaves it
//     out unless --only is given.
//   - cache.go fills the cache of recent data, and holds its memory with responses that are never read. It needs --memory 2048.
//   - mirrors.go attacks a copy and the requests that manage mirrors, and source.go is a source that attacks its mirror.
//   - tier.go reads and searches more tiered records than the cache holds, and causes many uploads and deletions.
//   - registry.go uses up the tenant's share of the schema registry, and sends it the costliest requests over Kafka and HTTP.
//     validation.go has the costliest records validated and filtered. Like Kerberos, these need --only in a run with --short.
//   - commands.go exports the tenant's data, and runs the commands for backups against a store whose answers never end.
//   - tenant.go stores costly records and state for those requests to meet, with every queue feature.
//
// The test fails if a node exits or exceeds its limit, if an operation of the quiet user fails or takes too long, if a
// leader that is killed is not replaced in time, or if the nodes do not restart within their limit at the end.
//
// The full run gives each attack a round of its own on all connections. With --short, all attacks share one round.
package hostile
