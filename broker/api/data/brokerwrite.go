package data

import (
	"time"

	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// brokerWriteTimeout limits each wait of a batch: for its log to accept it, and for the high watermark to pass it. The
// request has no timeout of its own. After a timeout, the broker that has made the batch sends it again.
const brokerWriteTimeout = 5 * time.Second

// brokerWrite appends a batch that a broker has made, such as a marker or dead letters. It does not block. It gives up
// when the leader epoch ends, because the sender may then have written the batch through another leader.
func brokerWrite(p *replication.Partition, b batch.Batch, rules segment.TxnRules, done func(errorCode int16)) {
	epoch, deadline := p.LeaderEpoch(), time.Now().Add(brokerWriteTimeout)
	o := replication.AppendOptions{Rules: rules, Backlog: new(replication.AppendBacklog), CommitTimeout: brokerWriteTimeout}
	o.Await = func(blocked error) error {
		if left := time.Until(deadline); left <= 0 || !p.Await(blocked, left) {
			return blocked
		}
		if p.LeaderEpoch() != epoch {
			return replication.ErrNotLeader
		}
		return nil
	}
	p.AppendAndWait(b, o, func(_ int64, err error) { done(ErrorCode(err)) })
}
