// Package queue and those below it add delays, priorities, filters, views, expiry, look-ups and the deletion of
// acknowledged records to topics and share groups. docs/queue-reference.md describes the behaviour.
//
// This package refuses configs and partitions that would lose unfinished jobs or change their order ([AddRules], which extends the
// controller), and says who may change those configs ([ConfigRights]). It has no I/O.
//
// These packages define the terms:
//
//	header          the record headers that producers set
//	mark            the records that a leader appends about delayed messages
//	selector        the language of filters
//	waiting, trace  the requests of clients
//
// broker/feature_queue.go connects the others to the seams in parentheses:
//
//	queueconfig  the configs of topics and groups (configs)
//	visible      which records a consumer sees (filter a read)
//	delay        releases delayed messages (check an append, hold back a deletion, run a task for each partition, answer a request)
//	consumed     deletes finished records, and measures the rest (run a task for each partition)
//	backlog      counts what a group has left to do (answer a request)
//	lookup       finds and traces records (run a task for each partition, answer a request)
//
// The logs and the groups' positions are the only state. Every index can be rebuilt from them.
package queue
