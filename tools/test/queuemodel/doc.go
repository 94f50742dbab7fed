// Package queuemodel compares real queues with a plain model of one, in random histories.
//
//	make test SUITE=queue-model                                   2,000 histories, then the planted bugs
//	make test SUITE=queue-model ARGS="-seed 17 -histories 1"      one history, on several queues at once
//	make test SUITE=queue-model ARGS="-run Planted -plant all"    only the planted bugs
//
// # Histories
//
// A seed decides a history (generate.go): the settings of a queue, and some fifty steps. These send, receive, acknowledge, wait,
// cancel, purge, count, send dead letters back, alter the settings, and crash or restart nodes. Jobs are received both in share
// sessions and with receipts. At the end the runner finishes all jobs, and checks that the queue is empty and usable (finish.go).
//
// A hundred histories share a cluster of three nodes (round.go), each with a queue of its own. They meet for each fault, and go
// on while it happens. A history that fails is shrunk by running many shorter ones in the same way (shrink.go).
//
// # The model
//
// The model follows the documents, and shares no code with the broker. A client cannot know when a timer fires, or whether a
// request without a response has taken effect. So the model keeps for each job the set of states that it can be in (model.go).
// Time adds states, and each response removes those that disagree with it (observations.go). A job without a state is a failure:
// it was early, locked, finished, expired, filtered out, or beyond its attempts. Further rules check the order of keys and
// priorities, the size limit, the dead letters, the trace and the displayed numbers (expectations.go).
//
// A timer is an interval, from before the request that starts it until after the response. Nothing may happen before that
// interval. What must happen after it is awaited for two minutes, so a slow machine makes the checks weaker but fails none.
//
// A queue is disturbed during a fault, and from any error until the next fault is over. Locks and back-offs may then end at any
// time, and attempts that were not stored may be forgotten. If a leader turns out to have changed at another time, the model is
// built again with that knowledge. The test prints how often this, and each feature, operation and end of a job, has occurred.
//
// # Goroutines
//
// Each history has one goroutine, which owns its runner and its model. The test's goroutine owns the cluster.
package queuemodel
