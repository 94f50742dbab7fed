package replication

import "millrace/replication/isr"

// The types of package isr that the methods of a Partition take and return. With these aliases, a caller that only reads and
// appends need not import isr, the replication state machine.
type (
	Acks           = isr.Acks
	Role           = isr.Role
	FollowerStatus = isr.FollowerStatus
)

// The values of Acks that a producer can ask for.
const (
	AcksLeader = isr.AcksLeader
	AcksAll    = isr.AcksAll
)

// The values of Role for a replica that is not the leader, is not becoming the leader, and has not been stopped.
const (
	Follower = isr.Follower
	Inactive = isr.Inactive
)

// The errors with which a Partition refuses a read or an append.
var (
	ErrNotLeader                    = isr.ErrNotLeader
	ErrFencedLeaderEpoch            = isr.ErrFencedLeaderEpoch
	ErrUnknownLeaderEpoch           = isr.ErrUnknownLeaderEpoch
	ErrOffsetNotAvailable           = isr.ErrOffsetNotAvailable
	ErrNotEnoughReplicas            = isr.ErrNotEnoughReplicas
	ErrNotEnoughReplicasAfterAppend = isr.ErrNotEnoughReplicasAfterAppend
)
