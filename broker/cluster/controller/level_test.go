package controller_test

import (
	"log/slog"
	"strings"
	"testing"

	"millrace/broker/cluster/controller"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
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

func TestASingleNodeThatHasBecomeAControllerRecordsALevelToo(t *testing.T) {
	_, log := metatest.Open(t, nil)
	store := metatest.Reopen(t, log, map[string]string{
		"process.roles": "controller", "controller.listener.names": "CONTROLLER", "listeners": "CONTROLLER://127.0.0.1:9093",
		"controller.quorum.voters": "1@127.0.0.1:9093",
	})
	c := &cluster{&bench{t: t, store: store, log: log}, &logBuffer{}}
	c.Controller = controller.New(store, controller.Options{Logger: slog.New(slog.DiscardHandler)})
	defer c.Close()
	_, err := c.RegisterBroker(c.registration(2), ofLevel(meta.HighestLevel))
	c.must(err)
	if level := c.image().Features[meta.LevelFeature]; level != meta.BaseLevel {
		t.Errorf("the recorded level is %d", level)
	}
}

func TestTheLevelRisesOnlyWithAllBrokersAndNeverFalls(t *testing.T) {
	metatest.SupportLevel(t, 12)
	c := openCluster(t, 2, nil)
	metatest.SupportLevel(t, 13)
	register := func(id int32, highest int16) error {
		_, err := c.RegisterBroker(c.registration(id), ofLevel(highest))
		return err
	}
	c.must(register(1, 13))
	c.updateFeature(meta.LevelFeature, 13, 1, false, "Broker 2 only supports versions up to 12. Install a newer Millrace on it, and start it.")
	if level := c.image().Level(); level != 12 {
		t.Errorf("after the refused upgrade, the level is %d", level)
	}

	c.must(register(2, 13))
	c.updateFeature(meta.LevelFeature, 14, 1, false, "Local controller 1 only supports versions up to 13. Install a newer Millrace on it, and start it.")
	c.updateFeature(meta.LevelFeature, 13, 1, false, "")
	if level := c.image().Level(); level != 13 {
		t.Errorf("after the upgrade, the level is %d", level)
	}
	for _, downgrade := range []int8{2, 3} {
		c.updateFeature(meta.LevelFeature, 12, downgrade, false,
			"The level cannot be lowered, because the metadata log may hold records that older versions cannot read.")
	}
	if err := register(3, 12); err == nil || !strings.Contains(err.Error(), tooOld) {
		t.Errorf("registration of an old broker: %v", err)
	}
}

// ofLevel describes a broker whose version supports the levels up to highest.
func ofLevel(highest int16) meta.BrokerInfo {
	return meta.BrokerInfo{Features: []meta.BrokerFeature{{Name: meta.LevelFeature, Min: meta.OldestLevel, Max: highest}}}
}

func TestTransactionVersionIsTheHighestUntilItIsSet(t *testing.T) {
	c := openCluster(t, 1, nil)
	want := func(when string, version int16) {
		t.Helper()
		if got := c.image().TransactionVersion(); got != version {
			t.Errorf("%s: transaction.version is %d, want %d", when, got, version)
		}
	}
	want("on a single node", 2)
	c.updateFeature(meta.TransactionFeature, 0, 2, false, "")
	want("after a downgrade", 0)
	c.updateFeature(meta.TransactionFeature, 3, 1, false, "Local controller 1 only supports versions 0-2")
	c.updateFeature(meta.TransactionFeature, 1, 1, false, "")
	want("after an upgrade to 1", 1)
}

func TestASingleNodeRefusesABrokerOfALowerLevel(t *testing.T) {
	c := openCluster(t, 1, nil)
	if _, err := c.RegisterBroker(c.registration(2), ofLevel(meta.HighestLevel-1)); err == nil || !strings.Contains(err.Error(), tooOld) {
		t.Errorf("registration of an old broker: %v", err)
	}
}

func TestAMetadataLogOfAHigherLevelIsRefused(t *testing.T) {
	_, err := openCluster(t, 1, nil).image().With([]meta.Change{&meta.FeatureLevelRecord{Name: meta.LevelFeature, Level: meta.HighestLevel + 1}})
	if err == nil || !strings.Contains(err.Error(), tooOld) {
		t.Error(err)
	}
}
