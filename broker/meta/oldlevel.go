package meta

import "fmt"

// This file refuses log dirs and clusters whose feature level is below OldestLevel.
//
// The level is the highest one that the metadata records. A single node records none, and has the highest level that its
// latest registration supports. Empty log dirs and those of Apache Kafka have no level, and are accepted.
//
// The checks only read, and take no lock. They skip what they cannot read: opening the log dir reports or repairs that.

// CheckLevelOfDirs returns an error if the metadata in the log dirs is of too low a level. Call it before anything is written to
// them, so that the version that wrote them can still open them.
func CheckLevelOfDirs(dirs []string) error {
	for _, dir := range dirs {
		if !HasLog(dir) {
			continue
		}
		var e levelEvidence
		for c := range ScanFiles(dir) {
			e.add(c)
			if e.recorded >= OldestLevel {
				break
			}
		}
		if e.level() < OldestLevel { // after a crash, the latest records may be only in the journal
			for c := range ScanJournal(dir) {
				e.add(c)
			}
		}
		if err := refuseOldLevel("log dir "+dir, e.level()); err != nil {
			return fmt.Errorf("%w; nothing in the log dir was changed", err)
		}
	}
	return nil
}

// CheckLevelOfCluster returns an error if the cluster is at too low a level. The image must be up to date.
func CheckLevelOfCluster(im *Image) error {
	err := refuseOldLevel("the cluster", im.Level())
	for i := 0; err == nil && i < len(im.Brokers); i++ {
		err = refuseOldLevel(fmt.Sprint("broker ", im.Brokers[i].ID), levelOf(im.Brokers[i].Features))
	}
	return err
}

func refuseOldLevel(subject string, level int16) error {
	if level == 0 || level >= OldestLevel {
		return nil
	}
	return fmt.Errorf("%s is at feature level %d, which is older than any release of Millrace; this version needs at least level %d",
		subject, level, OldestLevel)
}

// levelOf returns the highest level that a registration supports, or 0 if Apache Kafka has made it.
func levelOf(features []BrokerFeature) int16 {
	if len(features) == 1 && features[0].Name == MetadataVersion && features[0].Min == features[0].Max {
		return 1 // that level has no LevelFeature. Kafka supports a range of metadata versions.
	}
	return SupportedLevel(features)
}

// levelEvidence collects what records of the metadata say about the level. Their order does not matter.
type levelEvidence struct {
	recorded int16
	latest   RegisterBrokerRecord
}

func (e *levelEvidence) level() int16 {
	if e.recorded > 0 {
		return e.recorded
	}
	return levelOf(e.latest.Features)
}

func (e *levelEvidence) add(c Change) {
	switch r := c.(type) {
	case *FeatureLevelRecord:
		if r.Name == LevelFeature {
			e.recorded = max(e.recorded, r.Level)
		}
	case *RegisterBrokerRecord:
		if r.BrokerEpoch >= e.latest.BrokerEpoch {
			e.latest = *r
		}
	}
}
