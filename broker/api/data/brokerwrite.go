package data

import (
	"time"

	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// brokerWriteTimeout limits each of the two waits of a brokerWrite: for the log to accept the batch, and for the high
// watermark to pass it. The requests that carry such batches have no timeout field. After a timeout, the sender, which is the
// broker that has made the batch, sends it again.
const brokerWriteTimeout = 5 * time.Second

// brokerWrite appends a batch that a broker has made, such as a transaction marker or records for a dead-letter topic. It
// does not block, and calls done once, when the batch is committed or has failed.
//
// If the log cannot accept the batch yet, brokerWrite waits and tries again. It gives up if the leader epoch has changed
// meanwhile, because the sender may then have written the batch through another leader.
func brokerWrite(p *replication.Partition, b batch.Batch, rules segment.TxnRules, done func(errorCode int16)) {
	epoch := p.LeaderEpoch()
	deadline := time.Now().Add(brokerWriteTimeout)
	o := replication.AppendOptions{Rules: rules, Backlog: new(replication.AppendBacklog), CommitTimeout: brokerWriteTimeout}
	// Await is called, on another goroutine, with the error of an attempt that the log cannot accept yet. It returns nil
	// for another attempt, or else the final error.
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
