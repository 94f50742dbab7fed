package meta

import (
	"fmt"
	"log/slog"
	"slices"

	"millrace/replication/quorum"
	"millrace/segment/batch"
)

// machine is the quorum.StateMachine that turns committed batches into images. The quorum calls it from one goroutine
// at a time.
type machine struct {
	empty  *Image // the state before the first record
	out    *current
	logger *slog.Logger

	replayer replayer
	// epoch and timestamp are those of the last batch, for the next snapshot.
	epoch     int32
	timestamp int64
}

func newMachine(empty *Image, out *current, logger *slog.Logger) *machine {
	m := &machine{empty: empty, out: out, logger: logger}
	m.replayer.draft = m.newDraft(empty)
	return m
}

// newDraft returns a draft that accepts any config. A committed config was valid on the controller, and this node
// cannot refuse it because its own properties file differs.
func (m *machine) newDraft(base *Image) *draft {
	d := newDraft(base)
	d.lenient = func(err error) { m.logger.Warn("ignoring an invalid config in the metadata log", "err", err) }
	return d
}

// Apply implements quorum.StateMachine.
func (m *machine) Apply(b batch.Batch) error {
	if err := m.replayer.batch(b); err != nil {
		return err
	}
	m.epoch, m.timestamp = b.LeaderEpoch(), max(m.timestamp, b.MaxTimestamp())
	return nil
}

// Publish implements quorum.StateMachine. It builds one image for all batches since the last call.
func (m *machine) Publish() error {
	r := &m.replayer
	im, err := r.draft.index()
	if err != nil {
		return fmt.Errorf("build the metadata image at offset %d: %w", r.version(), err)
	}
	im.Version = r.version()
	r.draft = m.newDraft(im)
	m.out.setImage(im, r.open)
	return nil
}

// Snapshot implements quorum.StateMachine.
func (m *machine) Snapshot() ([]byte, error) {
	return encodeSnapshot(m.replayer.draft.base, &m.replayer, m.epoch, m.timestamp)
}

// Restore implements quorum.StateMachine.
func (m *machine) Restore(endOffset int64, data []byte) error {
	r := replayer{draft: m.newDraft(m.empty)}
	footer, err := r.snapshot(data)
	if err != nil {
		return err
	}
	r.next = endOffset
	m.replayer, m.epoch, m.timestamp = r, footer.LeaderEpoch(), footer.MaxTimestamp()
	return m.Publish()
}

// LeaderChanged implements quorum.StateMachine.
func (m *machine) LeaderChanged(l quorum.Leadership) { m.out.setLeadership(l) }

// Adopt implements quorum.StateMachine. It takes over the log of a single Apache Kafka node.
func (m *machine) Adopt() error {
	d := m.replayer.draft
	im := d.base
	if err := checkSingleNode(im); err != nil {
		return err
	}
	for _, n := range im.Brokers {
		// Apache Kafka keeps a decommissioned node registered until an operator removes it.
		var c Change = &UnregisterBrokerRecord{n.ID, int64(n.Epoch)}
		if n.ID == im.NodeID {
			// The registered process is gone, because this one holds the lock of its metadata log. An old registration
			// lists no log dirs by which the controller could tell, so it would wait for the session timeout.
			c = &BrokerRegistrationChangeRecord{BrokerID: n.ID, BrokerEpoch: int64(n.Epoch), Fenced: 1}
		} else {
			m.logger.Warn("unregistering another node of the adopted metadata log; it has no partitions", "node", n.ID)
		}
		if err := c.apply(d); err != nil {
			return err
		}
	}
	return m.Publish()
}

// checkSingleNode returns an error if any partition has a replica on another node. That node may be running and leading
// the partition. It would never see the records that this node acknowledges, and Apache Kafka would truncate them when
// it runs on this log dir again.
func checkSingleNode(im *Image) error {
	for _, t := range im.Topics() {
		for i, p := range t.Partitions {
			if slices.ContainsFunc(p.Replicas, func(id int32) bool { return id != im.NodeID }) {
				return fmt.Errorf("the log dir belongs to a cluster, but only the data of a single node can be taken over: "+
					"partition %s-%d has replicas on nodes %v, and this is node %d", t.Name, i, p.Replicas, im.NodeID)
			}
		}
	}
	return nil
}
