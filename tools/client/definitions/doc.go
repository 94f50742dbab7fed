// Package definitions keeps a cluster's topics, queues, configs, schemas, ACLs, roles and quotas in a YAML file. It is a Kafka client
// and has no state, so any goroutine may call it.
//
// [Export] writes the file. [Parse] reads one, [NewPlan] compares it with a cluster and validates every change, and [Plan.Apply] makes
// the changes. These always hold:
//
//   - Parse and NewPlan change nothing, and report each mistake with its line.
//   - After Apply, a new plan for the same file is empty. So is the plan for a cluster's own export.
//   - An export of one cluster, applied to an empty one, gives the same export.
//   - Nothing is deleted without Options.Prune, and then only in the sections that the file has.
//   - An export has no secret, and fails instead of leaving out what the caller may not see.
//   - A topic, queue, group or subject that a file cannot hold, or that a new cluster would refuse, is named under the key omitted
//     instead, and is not pruned.
//
// [Losses] is the check for lost data that a plan uses, for the commands, the console and the HTTP API.
//
// Apply is not atomic. Its order is such that each change finds what it needs, and a new plan continues after any interruption:
// cluster configs, schemas, dead-letter topics, queues, groups, topics, views, quotas, deletions, ACLs and users. Several callers may
// apply one file at once. One that loses a race gets an error, and makes a new plan.
//
// A scalar is always read as the text that it has, so no name or value turns into a Boolean or a rounded number. Anchors, aliases
// and tags are refused.
package definitions
