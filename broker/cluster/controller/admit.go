package controller

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"millrace/broker/meta"
)

// nodeIDs holds the highest node ID that was given to a joining node. Like provisionalDefaults, it is hidden from clients.
var nodeIDs = meta.Resource{Name: "node-ids"}

const highestNodeIDKey = "highest"

// AdmitNode reserves an ID for a node that joins, and returns it. If wanted is negative, the ID is above that of every
// present node and of every node that has joined before, so two nodes that join at once get different ones.
func (c *Controller) AdmitNode(wanted int32) (int32, error) {
	id, status := wanted, c.store.Quorum().Status()
	err := c.decide("admit a node", func(d *draft) error {
		d.recordLevel()
		highest := highestNodeID(d.im)
		for _, r := range slices.Concat(status.Voters, status.Learners) {
			highest = max(highest, int32(r.NodeID))
		}
		if wanted < 0 {
			if highest == math.MaxInt32 {
				return errors.New("the highest possible node.id is in use; set node.id")
			}
			id = highest + 1
		}
		d.add(&meta.ConfigRecord{Resource: nodeIDs, Key: highestNodeIDKey, Value: new(strconv.Itoa(int(max(id, highest))))})
		return nil
	})
	if err != nil {
		return 0, err
	}
	c.log.Info("admitted a node to the cluster", "node", id)
	return id, nil
}

// highestNodeID also counts the replicas of unregistered brokers, which a new node must not inherit.
func highestNodeID(im *meta.Image) int32 {
	reserved, _ := strconv.ParseInt(im.Overrides(nodeIDs)[highestNodeIDKey], 10, 32) // 0 before the first join
	highest := int32(reserved)
	for _, id := range im.NodeIDs() {
		highest = max(highest, id)
	}
	for _, t := range im.Topics() {
		for i := range t.Partitions {
			for _, id := range t.Partitions[i].Replicas {
				highest = max(highest, id)
			}
		}
	}
	return highest
}
