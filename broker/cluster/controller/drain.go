package controller

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/cluster/controller/balance"
	"millrace/broker/meta"
	"millrace/replication/quorum"
)

// goalConfigs are the configs that count only as cluster-wide defaults.
var goalConfigs = []string{config.BalanceRequested, config.DrainingBrokers, config.MaintenanceBrokers}

func isDraining(im *meta.Image, broker int32) bool {
	return slices.Contains(im.Config.Balance.Draining, broker)
}

// hasReplicas must be called with c.deciding held.
func (c *Controller) hasReplicas(im *meta.Image, broker int32) bool {
	load := c.load.of(im)
	return load.leaders[broker]+load.followers[broker] > 0
}

// checkGoals validates the next overrides of a resource. It refuses a drain that the metadata shows to be impossible.
// Disk space takes requests to the brokers, so the command line checks that, and so does the balancer before each move.
func (c *Controller) checkGoals(im *meta.Image, r meta.Resource, next map[string]string) *apiError {
	if r != clusterDefaults {
		for _, key := range goalConfigs {
			if _, set := next[key]; set && r.Type == meta.BrokerResource {
				return errorf(kerr.InvalidConfig, "Broker-level %s cannot be altered. Alter the cluster-wide default instead.", key)
			}
		}
		return nil
	}
	maintenance, draining := config.BrokerIDs(next[config.MaintenanceBrokers]), config.BrokerIDs(next[config.DrainingBrokers])
	for _, id := range maintenance {
		if !im.HasBroker(id) && !slices.Contains(im.Config.Balance.Maintenance, id) {
			return errorf(kerr.BrokerIDNotRegistered, "Broker ID %d is not currently registered", id)
		}
	}
	added := slices.DeleteFunc(slices.Clone(draining), func(id int32) bool { return isDraining(im, id) })
	for _, id := range added {
		if isVoter(im, id) {
			return errorf(kerr.InvalidRequest, "%v", errVoter(id))
		} else if !im.HasBroker(id) && !c.hasReplicas(im, id) {
			return errorf(kerr.BrokerIDNotRegistered, "Broker ID %d is not currently registered", id)
		}
	}
	if len(added) == 0 {
		return nil
	}
	cluster := clusterOf(im)
	for i := range cluster.Brokers {
		cluster.Brokers[i].Mode, cluster.Brokers[i].Disks = balance.Serving, []balance.Disk{{}}
	}
	cluster.SetMode(balance.Maintenance, maintenance...)
	cluster.SetMode(balance.Draining, draining...)
	if _, err := balance.Drain(cluster); err != nil {
		return errorf(kerr.InvalidRequest, "%v", err)
	}
	return nil
}

func errVoter(id int32) error {
	return fmt.Errorf("node %d is a voter of the metadata quorum; first run `millrace cluster voter remove %d`", id, id)
}

// errDrainChanged means that a broker is no longer draining, or no longer empty. The next step deals with that.
var errDrainChanged = errors.New("the drain has changed")

// removeDrained takes the next of the last three steps of a drain. The broker stays listed as draining until the end, so
// that another controller can continue, and so that the broker's process can tell why it was unregistered.
//
//  1. Unregister the broker. Its process then ends.
//  2. Once the node is silent, remove it from the learners of the quorum. A running node would join again.
//  3. Remove its ID from the lists of brokers.
func (c *Controller) removeDrained(id int32) error {
	im := c.store.Image()
	if isVoter(im, id) {
		return errVoter(id)
	}
	learners := c.store.Quorum().Status().Learners
	if i := slices.IndexFunc(learners, func(r quorum.Replica) bool { return int32(r.NodeID) == id }); i >= 0 && !im.HasBroker(id) {
		if silent := learners[i].SinceHeard; silent < 0 || silent >= im.Config.Cluster.SessionTimeout {
			c.removeLearner(quorum.NodeID(id))
		}
		return nil
	}
	err := c.decide("remove a drained broker", func(d *draft) error {
		switch {
		case !isDraining(d.im, id) || c.hasReplicas(d.im, id) || d.im.HasBroker(id) != im.HasBroker(id):
			return errDrainChanged
		case d.im.HasBroker(id):
			decision, err := d.election.Unregister(d.state, d.now, id)
			d.apply(decision)
			return err
		}
		d.add(withoutBroker(config.DrainingBrokers, d.im.Config.Balance.Draining, id))
		if list := d.im.Config.Balance.Maintenance; slices.Contains(list, id) {
			d.add(withoutBroker(config.MaintenanceBrokers, list, id))
		}
		return nil
	})
	switch {
	case errors.Is(err, errDrainChanged):
		return nil
	case err == nil && !im.HasBroker(id):
		c.log.Info("drain finished", "broker", id)
	}
	return err
}

// withoutBroker returns the record that removes a broker from a cluster-wide list.
func withoutBroker(key string, list []int32, broker int32) meta.Change {
	var rest []string
	for _, id := range list {
		if id != broker {
			rest = append(rest, strconv.Itoa(int(id)))
		}
	}
	record := &meta.ConfigRecord{Resource: clusterDefaults, Key: key}
	if len(rest) > 0 {
		record.Value = new(strings.Join(rest, ","))
	}
	return record
}
