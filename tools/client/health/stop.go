package health

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// StopCheck says what would fail while one node is stopped. The node can stop without an outage if both lists are empty.
type StopCheck struct {
	// Temporary lists the obstacles that end when other nodes have returned and caught up. It includes whatever could not be checked.
	Temporary []string `json:"temporary_obstacles"`
	// Permanent lists the obstacles that waiting does not remove: a partition or the quorum has no replica to spare.
	Permanent []string `json:"permanent_obstacles"`
}

// CheckStop finds out whether all partitions would keep their min.insync.replicas, and the quorum its majority, without the given node.
// The answer holds only until another node stops. CheckStop fails like [Check], and for an unknown node.
func CheckStop(ctx context.Context, client *kgo.Client, node int32) (StopCheck, error) {
	c := StopCheck{Temporary: []string{}, Permanent: []string{}}
	o, err := observe(ctx, client)
	if err != nil {
		return c, err
	}
	report := o.report()
	if report.Metadata != Current {
		c.Temporary = append(c.Temporary, "no controller answers, so it is unknown which replicas are in sync")
		return c, nil
	}
	if o.hidesTopics {
		c.Temporary = append(c.Temporary, "ACLs hide some topics from this user, so they cannot be checked")
	}
	isVoter := slices.ContainsFunc(report.Voters, func(v Voter) bool { return v.ID == node })
	if !isVoter && o.brokers[node] == nil {
		return c, fmt.Errorf("the cluster has no node %d; `millrace cluster status` lists the nodes", node)
	}
	if isVoter {
		c.checkQuorum(report, node)
	}
	c.checkPartitions(ctx, client, o, report, node)
	return c, nil
}

// isFailed reports whether a broker is down, unreachable or fenced. Such a broker still counts as in sync, and as a running voter,
// for some seconds after its failure, so the checks must leave it out themselves.
func (h *Report) isFailed(id int32) bool {
	return slices.ContainsFunc(h.Brokers, func(b Broker) bool {
		return b.ID == id && (b.State == "down" || b.State == "unreachable" || b.State == "fenced")
	})
}

func (c *StopCheck) checkQuorum(report *Report, node int32) {
	voters := len(report.Voters)
	stillRunning := 0
	for _, v := range report.Voters {
		if v.ID != node && v.State != "down" && !report.isFailed(v.ID) {
			stillRunning++
		}
	}
	majority := voters/2 + 1
	if voters-1 < majority {
		c.Permanent = append(c.Permanent, fmt.Sprintf("the cluster has only %s, so it would have no controller", display.Plural(voters, "voter")))
	}
	if stillRunning < min(majority, voters-1) {
		c.Temporary = append(c.Temporary, fmt.Sprintf("only %d of %d voters would run, so the cluster would have no controller",
			stillRunning, voters))
	}
}

func (c *StopCheck) checkPartitions(ctx context.Context, client *kgo.Client, o *observation, report *Report, node int32) {
	var topics []string
	for _, t := range o.metadata.Topics {
		topics = append(topics, *t.Topic)
	}
	configured, _ := admin.TopicConfig(ctx, admin.Seed(client), config.MinInSyncReplicas, topics) // an error leaves the values empty
	var unknown, behind, tooFew []string
	for _, t := range o.metadata.Topics {
		minISR, err := strconv.Atoi(configured[*t.Topic])
		if err != nil || t.ErrorCode != 0 {
			unknown = append(unknown, *t.Topic)
			continue
		}
		for _, p := range t.Partitions {
			if !slices.Contains(p.ISR, node) {
				continue
			}
			others := slices.DeleteFunc(slices.Clone(p.ISR), func(id int32) bool {
				return id == node || report.isFailed(id) || slices.Contains(p.OfflineReplicas, id)
			})
			move := o.moves[balance.PartitionID{Topic: *t.Topic, Index: p.Partition}]
			replicas := len(p.Replicas) - len(move.AddingReplicas)
			name := fmt.Sprintf("%s-%d", *t.Topic, p.Partition)
			if len(others) >= min(minISR, replicas) {
				continue
			}
			if replicas <= minISR {
				tooFew = append(tooFew, name)
			}
			// Both can hold. Even if an outage of writes is accepted, the node must wait while another replica is not in sync.
			if len(others) < min(minISR, replicas-1) {
				behind = append(behind, name)
			}
		}
	}
	c.Temporary = appendNamed(c.Temporary, "the configs of these topics could not be read", unknown)
	c.Temporary = appendNamed(c.Temporary, "these partitions would fall below min.insync.replicas, because other replicas are not in sync", behind)
	c.Permanent = appendNamed(c.Permanent, "these partitions need all of their replicas to accept writes", tooFew)
}

// appendNamed appends an obstacle with the first few of the names, unless there are no names.
func appendNamed(obstacles []string, obstacle string, names []string) []string {
	if len(names) == 0 {
		return obstacles
	}
	slices.SortFunc(names, compareTopics)
	if more := len(names) - namedPartitions; more > 0 {
		names = append(names[:namedPartitions], fmt.Sprintf("and %d more", more))
	}
	return append(obstacles, obstacle+": "+strings.Join(names, ", "))
}
