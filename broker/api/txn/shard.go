package txn

import (
	"fmt"
	"time"

	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

// shard holds the transactional IDs of one partition of __transaction_state. It is the coordinator.StateMachine of that
// partition, and the embedded Shard's lock guards it.
type shard struct {
	*coordinator.Shard
	svc *Service

	ids    map[string]*metadata    // the committed state of every ID; none is dead
	active map[string]*transaction // the IDs that have an open transaction, a write in flight or a waiting request

	// completions holds the records of completed transactions until the shard's next write, or until lingering fires.
	completions []coordinator.Record
	lingering   coordinator.Timer
	expiry      coordinator.Timer

	expiredEarlyMs int64 // when expireEarly last visited the IDs

	unreadable    int   // number of records that the load could not decode
	unreadableErr error // why it could not decode the last of them
}

// completionLinger is how long the record of a completed transaction waits for another write to share. No client
// waits for that record. If it were written at once, the producer's next transaction would wait for its flush.
const completionLinger = 50 * time.Millisecond

func (s *Service) newShard(base *coordinator.Shard) *shard {
	sh := &shard{Shard: base, svc: s, ids: map[string]*metadata{}, active: map[string]*transaction{}}
	sh.lingering.Fire = sh.writeCompletions
	sh.expiry.Fire = sh.expireIDs
	return sh
}

// lookup returns the committed state of an ID.
func (sh *shard) lookup(id string) metadata {
	if m := sh.ids[id]; m != nil {
		return *m
	}
	return absent
}

// store sets the committed state of an ID.
func (sh *shard) store(id string, m metadata) {
	sh.svc.recount(id, sh.lookup(id), m)
	switch old := sh.ids[id]; {
	case m.state == dead:
		delete(sh.ids, id)
	case old != nil:
		*old = m
	default:
		sh.ids[id] = new(m)
	}
}

// Replay applies one record. As in Kafka, it skips an unknown kind of record, which a newer release may have written. An
// unreadable state of an ID fails the load: by the state before it, a committed transaction could be aborted.
func (sh *shard) Replay(key, value []byte) error {
	switch id, m, err := decodeRecord(key, value); {
	case err == nil:
		sh.store(id, m)
	case id != "":
		return fmt.Errorf("transactional ID %q, which a newer release may have written: %w", coordinator.TruncateForLog(id), err)
	default:
		sh.unreadable, sh.unreadableErr = sh.unreadable+1, err
	}
	return nil
}

// Activated takes over the open transactions: it sends the markers of the prepared ones, and times the ongoing ones.
func (sh *shard) Activated() {
	if sh.unreadable > 0 {
		sh.svc.log.Warn("skipped unreadable records of "+StateTopic, "partition", sh.Index, "records", sh.unreadable, "err", sh.unreadableErr)
	}
	for id, m := range sh.ids {
		if m.open() {
			sh.transaction(id).advance()
		}
	}
	if len(sh.active) > 0 {
		sh.svc.log.Info("took over open transactions", "partition", sh.Index, "transactions", len(sh.active))
	}
	sh.Arm(&sh.expiry, sh.svc.opts.Config.ExpirationCheckInterval)
}

// Unload discards the shard's IDs. Waiting requests get NOT_COORDINATOR.
func (sh *shard) Unload(*kerr.Error) {
	for _, t := range sh.active {
		t.abandon()
	}
	sh.Disarm(&sh.lingering)
	sh.Disarm(&sh.expiry)
	for id, m := range sh.ids {
		sh.svc.recount(id, *m, absent)
	}
	sh.ids, sh.active = map[string]*metadata{}, map[string]*transaction{}
	sh.completions, sh.unreadable = nil, 0
}

// write appends the record that stores m, after the lingering completions and in the same batch.
func (sh *shard) write(id string, m *metadata, done func(*kerr.Error)) {
	sh.Append(append(sh.takeCompletions(), encodeRecord(id, m, sh.svc.clusterVersion())), done)
}

// writeLater queues the record of a completed transaction. If that record is lost, the next coordinator only sends the
// markers again: a later transaction cannot have begun, because its record would replace the lost one.
func (sh *shard) writeLater(id string, m *metadata) {
	sh.completions = append(sh.completions, encodeRecord(id, m, sh.svc.clusterVersion()))
	if !sh.lingering.Armed() {
		sh.Arm(&sh.lingering, completionLinger)
	}
}

func (sh *shard) takeCompletions() []coordinator.Record {
	records := sh.completions
	sh.completions = nil
	sh.Disarm(&sh.lingering)
	return records
}

func (sh *shard) writeCompletions() {
	if len(sh.completions) > 0 {
		sh.Append(sh.takeCompletions(), func(*kerr.Error) {})
	}
}

// expireIDs deletes the IDs that have been idle for transactional.id.expiration.ms.
func (sh *shard) expireIDs() {
	cfg := &sh.svc.opts.Config
	sh.Arm(&sh.expiry, cfg.ExpirationCheckInterval)
	oldestMs, expired := sh.svc.opts.ExpiryMs()-cfg.IDExpirationMs, 0
	for id, m := range sh.ids {
		if m.updatedMs <= oldestMs && sh.active[id] == nil {
			sh.transaction(id).write(&absent, func(*kerr.Error) {})
			expired++
		}
	}
	if expired > 0 {
		sh.svc.log.Info("deleting expired transactional IDs", "partition", sh.Index, "ids", expired)
	}
}
