// Package admin reads and changes the topics, configs, users, ACLs, roles, quotas and transactions of a cluster. It is
// a Kafka client, shared by the command line and the web console, and works against Apache Kafka too.
//
// It adds three things to kadm:
//
//   - An error carries the broker's own message, and unwraps to its kerr code.
//   - A request is repeated while its error is temporary.
//   - A change returns once every live broker has applied it, or has been waited for briefly, so that the next request
//     sees it at any broker.
//
// A Client has no state of its own, and may be used by several goroutines.
//
// # Groups
//
// [DescribeGroups] reads groups of every type with their members and lag.
//
// For the requests that read groups, franz-go keeps using a coordinator that it can no longer connect to. [Client]
// therefore repeats those with a new client.
package admin
