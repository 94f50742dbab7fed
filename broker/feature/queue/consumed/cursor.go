package consumed

// position is a coordinator's answer for one group and partition.
type position struct {
	offset      int64 // the first record that is not acknowledged, or -1
	leaderEpoch int32 // of the record before offset, or -1 if the client has not sent it
	share       bool  // offset is the start offset of a share group
	logEpoch    int32 // the latest leader epoch to whose log the position is known to refer
}

var noPosition = position{offset: -1, leaderEpoch: -1}

// logView is what a leader knows of its log when a position arrives.
type logView struct {
	end        int64
	epochStart int64 // the log end offset when this leader was elected
	// positionEpochEnd is the offset at which the position's leader epoch ends in this log, or -1.
	positionEpochEnd int64
	uncleanEpoch     int32 // began with the latest unclean election, or 0
}

// verdict says whether a position may be used to delete records.
type verdict uint8

const (
	unasked   verdict = iota // the coordinator has not answered in this leader epoch
	missing                  // the group does not exist, or has no position in the partition
	beyondEnd                // the position was beyond the log end offset when it was first seen, or continues such a one
	unproven                 // the position may have been beyond the log end offset under an earlier leader
	truncated                // the position may refer to records that an unclean election has lost, or has group.NoLogEpoch
	trusted
)

// cursor follows the position of one group in one partition during one leader epoch.
//
// A coordinator compares an offset with the log only while the topic names the group, and in version 1.0.0 never. One beyond the
// log end looks plausible once the log has grown past it, although no consumer has seen the records below it. A cursor therefore
// judges a position when it first sees it, and keeps the verdict until the group commits another position. The verdict beyondEnd
// lasts until the group is moved back; see check.moveToStart.
type cursor struct {
	position
	verdict verdict
}

// observe takes the coordinator's latest answer.
func (c *cursor) observe(p position, log logView) {
	if c.verdict != unasked && p == c.position {
		return
	}
	if c.verdict == beyondEnd && p.offset >= c.offset {
		return // consumers that continue from there leave the earlier records unread
	}
	c.position, c.verdict = p, judge(p, log, c.verdict == unasked)
}

// judge returns the verdict on a new position. first means that it may have been committed under an earlier leader.
func judge(p position, log logView, first bool) verdict {
	switch {
	case p.offset < 0:
		return missing
	case p.logEpoch < log.uncleanEpoch:
		return truncated
	case p.offset > log.end:
		return beyondEnd
	case !first:
		return trusted
	case p.offset == log.end:
		return trusted // the group has no reason to commit again, so a full queue would otherwise stay full
	case p.leaderEpoch >= 0 && p.offset <= log.positionEpochEnd:
		return trusted // the consumer has read the record before the position from this log
	case p.leaderEpoch < 0 && p.offset > log.epochStart:
		return trusted // this leader has appended that record
	}
	return unproven
}
