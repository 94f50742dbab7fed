// Package queues has what the command line, the console and the HTTP API share about queues: their creation and settings, which
// features a topic has, its waiting messages, the story of a record, and the redrive of dead letters. It is a Kafka client.
//
// # Queues
//
// A queue NAME is a topic whose retention.consumed.groups contains NAME, the share group NAME, and that group's dead-letter
// topic. Nothing else is stored about it. [Create] and [Alter] make a plan, have the controller validate all of it, and then apply
// it in this order:
//
//  1. The dead-letter topic.
//  2. The group configs that all queues have, which name that topic.
//  3. The topic. From here on jobs are deleted, and a failed one has a place to go. Only one of several calls can create it.
//  4. The configs that store the [Settings]. A queue whose group has none of them is unfinished.
//  5. The group and its state; see [EnsureGroup].
//
// A call that finds an unfinished queue waits a few seconds for the call that has created the topic, and then takes its place.
//
// # Workers
//
// [Receive] locks jobs without joining the queue's share group, with the requests of broker/base/extension/sessionless. Nobody
// keeps a receipt: it names the job and the token that owns the lock, so any client of the same principal can use it.
//
// Every lock uses up one of a job's attempts. Receive therefore waits without locking ([Watcher]), asks one leader at a
// time, and undoes the deliveries that it cannot return. No request of the shared client waits for jobs, so one client
// serves many workers.
//
// # Redrive
//
// Anyone who may write to a dead-letter topic can make up the __dlq.errors headers. Every read and write therefore uses the
// caller's own rights, and internal topics are refused as a destination.
//
// The progress is stored as the offsets of the group [RedriveGroup]. A run that selects a source topic or group leaves the
// other dead letters for a later run, so it cannot move the offset. It stores its own offset in the commit's metadata instead.
// Dead letters that are sent back or discarded singly are stored there too, as a bounded number of ranges of offsets. The metadata
// names a leader epoch, so that it finishes no dead letter that is written after an unclean election (redrive_truncation.go).
//
// A failover can write a dead letter twice. Listing, counting and sending treat unfinished dead letters that the broker has
// marked as copies of one record as one, if they lie close together (deadletter_scan.go). Missing a copy costs a second delivery, never a job.
//
// A run works in steps. Each step writes some records and then the progress, in one transaction if the caller may use the
// transactional ID with the group's name. Starting a run then fences an earlier one. Without that right, a step that fails
// between the two writes is repeated by the next run.
//
// Only a discard finishes a dead letter without sending it. A run keeps one that it cannot send, and stores the progress behind
// it as a range. If a topic refuses records of a step, the run starts again from the stored progress, and gives each of those
// records a step of its own to find the ones at fault.
package queues
