package cli

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/tiering"
)

// tierPollInterval is the time between two questions of a verb that waits for a backup or a restore.
const tierPollInterval = 250 * time.Millisecond

var errNoStore = errors.New("the cluster has no store; set " + tierconfig.StoreURL + " on every node")

func tierCommand() *cobra.Command {
	return parent("tier", "Show the remote store of tiered topics and backups",
		"  millrace tier status\n  millrace tier status orders",
		tierStatusCommand(),
		tierClaimCommand(),
	)
}

// storeStatus returns the status for a verb that needs a store.
func (s *session) storeStatus() (tiers.Status, error) {
	status, err := request(s, tiering.Status, tiers.Query{})
	if err == nil && !tiering.HasStore(status) {
		err = errNoStore
	}
	return status, err
}

// lacksStore describes a broker whose tiers.Node has NoStore.
func lacksStore(broker int32) string {
	return fmt.Sprintf("broker %d has no %s, so backups and uploads stop while it leads a partition; "+
		"copy the remote.storage configs of another node to it, and restart it", broker, tierconfig.StoreURL)
}

// checkStores is warnOfMissingStores for a verb that needs no store, so it ignores errors.
func (s *session) checkStores() {
	brief, cancel := s.briefly()
	defer cancel()
	status, _ := request(brief, tiering.Status, tiers.Query{})
	s.warnOfMissingStores(status)
}

// warnOfMissingStores names the brokers that lack the store that others have.
func (s *session) warnOfMissingStores(status tiers.Status) {
	if !slices.ContainsFunc(status.Nodes, func(n tiers.Node) bool { return !n.NoStore }) {
		return
	}
	for _, n := range status.Nodes {
		if n.NoStore {
			s.notef("WARNING: %s.", lacksStore(n.ID))
		}
	}
}

func (s *session) runTierCommand(c tiers.Command) (tiers.Outcome, error) {
	return tiering.Run(s.ctx, s.clientOptions(), c)
}

// readError describes a failed fetch. The protocol reports a failure of the store as one of a disk.
func (s *session) readError(topic string, partition int32, offset int64, err error) error {
	if errors.Is(err, kerr.KafkaStorageError) || errors.Is(err, kerr.RequestTimedOut) {
		if remote := s.remoteReadError(topic, partition, offset); remote != nil {
			return remote
		}
	}
	return fmt.Errorf("read %s-%d: %w", topic, partition, err)
}

// remoteReadError explains a fetch that has returned no records, if its offset is only in the store. Otherwise it returns nil.
func (s *session) remoteReadError(topic string, partition int32, offset int64) error {
	s, cancel := s.briefly()
	defer cancel()
	if t, _ := tiering.Topic(s.ctx, s.client, topic); !tiering.OnlyInStore(t, partition, offset, offset+1) {
		return nil
	}
	return fmt.Errorf("offset %d of %s-%d is only in remote storage, which the broker could not read in time; see `millrace tier status`", offset, topic, partition)
}

// problemNoteInterval limits the notes about problems, whose text can name another object each time.
const problemNoteInterval = 10 * time.Second

// awaitStore polls the status until done returns true or an error. Meanwhile it notes the problems that may delay that.
func (s *session) awaitStore(bar *progress, done func(tiers.Status) (bool, error)) error {
	defer bar.clear()
	var noted string
	notedAt := time.Now().Add(2*time.Second - problemNoteInterval) // an election causes short problems
	return s.poll(tierPollInterval, func() (bool, error) {
		status, err := request(s, tiering.Status, tiers.Query{})
		if err != nil {
			return false, err
		}
		if over, err := done(status); over || err != nil {
			return over, err
		}
		if lines := tiering.Problems(status); len(lines) > 0 && lines[0] != noted && time.Since(notedAt) > problemNoteInterval {
			bar.clear()
			s.noteList("Still waiting:", lines)
			noted, notedAt = lines[0], time.Now()
		}
		return false, nil
	})
}

func localTimeMs(ms int64) string { return localTime(time.UnixMilli(ms)) }
