package controller_test

import (
	"strings"
	"testing"

	"millrace/broker/meta"
)

const tooOld = "install a newer version"

// Apache Kafka would refuse the metadata log of a single node that had a record of the level.
func TestASingleNodeRecordsItsLevelWhenASecondBrokerRegisters(t *testing.T) {
	c := openCluster(t, 1, nil)
	c.updateFeature(meta.LevelFeature, meta.HighestLevel, 1, false, "")
	if _, recorded := c.image().Features[meta.LevelFeature]; recorded || c.image().Level() != meta.HighestLevel {
		t.Fatalf("level %d, recorded: %v", c.image().Level(), recorded)
	}
	_, err := c.RegisterBroker(c.registration(2), meta.LocalBrokerInfo(c.image().Config))
	c.must(err)
	if level := c.image().Features[meta.LevelFeature]; level != meta.HighestLevel {
		t.Errorf("the recorded level is %d", level)
	}
}

func TestTheLevelRisesOnlyWithAllBrokersAndNeverFalls(t *testing.T) {
	c := openCluster(t, 1, nil)
	register := func(id int32, info meta.BrokerInfo) error {
		_, err := c.RegisterBroker(c.registration(id), info)
		return err
	}
	old := meta.BrokerInfo{}
	c.must(register(2, old))
	c.updateFeature(meta.LevelFeature, 2, 1, false, "Broker 2 only supports versions up to 1. Install a newer Millrace on it, and start it.")
	if _, err := c.AdmitNode(-1); err == nil || !strings.Contains(err.Error(), "millrace cluster upgrade") {
		t.Errorf("a join at level 1: %v", err)
	}

	c.must(register(2, meta.LocalBrokerInfo(c.image().Config)))
	c.updateFeature(meta.LevelFeature, 2, 1, false, "")
	for _, downgrade := range []int8{2, 3} {
		c.updateFeature(meta.LevelFeature, 1, downgrade, false,
			"The level cannot be lowered, because the metadata log may hold records that older versions cannot read.")
	}
	if err := register(3, old); err == nil || !strings.Contains(err.Error(), tooOld) {
		t.Errorf("registration of an old broker: %v", err)
	}
}

func TestAMetadataLogOfAHigherLevelIsRefused(t *testing.T) {
	_, err := openCluster(t, 1, nil).image().With([]meta.Change{&meta.FeatureLevelRecord{Name: meta.LevelFeature, Level: meta.HighestLevel + 1}})
	if err == nil || !strings.Contains(err.Error(), tooOld) {
		t.Error(err)
	}
}
