// Package assign computes the target assignments of consumer groups (KIP-848) and share groups (KIP-932).
//
// An assignor is a pure function of the members and the topics. Its result does not depend on their order, and feeding
// the result back as the current assignment changes nothing. A member receives only partitions of topics to which it
// subscribes, and every partition of a topic with a subscriber is assigned.
//
//	Uniform  one owner per partition; balanced first, then in the member's rack, then with the fewest moves
//	Range    one owner per partition; the same partition numbers of equal topics go to the same member
//	Share    several members share a partition if there are more members than partitions
package assign
