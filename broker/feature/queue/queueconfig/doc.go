// Package queueconfig owns the topic and group configs of queues, and the rules that keep a change of them from losing jobs.
// The client commands import it, so it must stay portable.
package queueconfig
