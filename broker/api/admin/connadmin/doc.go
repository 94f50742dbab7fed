// Package connadmin answers the requests of package connections: it lists the connections of one broker, and closes one.
// Package access has authorized the request before.
//
// A listing runs on the goroutine of the caller's connection. The event loops only copy their figures, a few hundred
// connections at a time. Few listings run at once, and users take turns. An answer is bounded in rows and in bytes.
//
// Closing travels in DescribeConfigs, which the dispatcher does not audit, so this package reports the event itself.
package connadmin
