// Package conns opens many idle connections and some busy ones to one broker. It fails if the broker refuses or drops a
// connection, or exceeds a memory limit.
//
// Idle connections use several source addresses in 127/8, because one address has too few ports. They are spread over
// worker processes, which are copies of this program, to stay within the open file limit. Each sends ApiVersions when
// it opens and again at the end, which detects dropped connections. Meanwhile each busy connection repeatedly produces
// a batch and fetches it back.
package conns
