// Package assign computes the target assignments of consumer groups (KIP-848) and share groups (KIP-932).
//
// An assignor is a pure function of the members and the topics. Its result does not depend on their order, and feeding
// the result back as the current assignment changes nothing. A member receives only partitions of topics to which it
// subscribes, and every partition of a topic with a subscriber is assigned.
//
// There are three assignors:
//
//	Uniform  one owner per partition; its goals, in order: an even balance, partitions in the member's rack, the fewest moves
//	Range    one owner per partition; topics with the same subscribers and partition count are divided alike
//	Share    several members share a partition if there are more members than partitions
package assign
