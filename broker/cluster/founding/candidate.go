package founding

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"millrace/broker/base/config"
)

// NoNodeID is the ID of a node that has no node.id.
const NoNodeID = -1

// maxRemembered bounds the addresses of members that a Candidate keeps, since other nodes supply them.
const maxRemembered = 256

// Statement is what a controller without a quorum tells about itself.
type Statement struct {
	Process   string   `json:"process"`
	NodeID    int32    `json:"nodeID"`
	ClusterID string   `json:"clusterID,omitempty"` // of log dirs that were formatted
	Addresses []string `json:"addresses"`           // at which it would be a voter and a broker
	// Formatted has the sorted IDs of the first voters that Kafka's format step has written to the log dirs.
	Formatted []int32 `json:"formatted,omitempty"`
	// Voters are those with which the node is ready to found a cluster, by ID. If there are none, Obstacle may say why.
	Voters   []config.Voter `json:"voters,omitempty"`
	Obstacle string         `json:"obstacle,omitempty"`
}

// Cluster is an existing cluster, with the addresses of some members.
type Cluster struct {
	ID      string
	Members []string
}

// Answer is the result of asking one address. Exactly one of Statement, Member and Err is set.
type Answer struct {
	Statement *Statement
	Member    *Cluster
	Err       error
	Refused   bool // Err says that the node does not accept this one's credentials, or the reverse
}

// Decision is the result of a round. At most one of Found and Join is set.
type Decision struct {
	Found []config.Voter // store these voters, and found the cluster with them
	Join  []string       // ask the members at these addresses for admission
	// Reason says what is missing, and Remedy what the operator can do. They are set unless Found is.
	Reason, Remedy string
	// Refused says that Reason is a refused login. The caller knows the settings that Remedy should name.
	Refused bool
}

// Candidate is one process of a controller that has no metadata.
type Candidate struct {
	self Statement
	// list has the addresses of the first voters. It equals servers, unless formatted is set.
	list, servers []string
	formatted     []config.Voter
	ownNames      []string
	// remembered maps the addresses of the members of which the node has heard to the IDs of their clusters.
	remembered map[string]string
}

// NewCandidate returns a Candidate that states self, and has the given list of addresses.
func NewCandidate(self Statement, list []string) *Candidate {
	return &Candidate{self: self, list: list, servers: list, remembered: map[string]string{}}
}

// UseFormatted makes the voters of Kafka's format step, if there are any, the first voters in place of the listed nodes.
func (c *Candidate) UseFormatted(voters []config.Voter) {
	if len(voters) == 0 {
		return
	}
	c.formatted, c.self.Formatted, c.list = voters, nodeIDs(voters), nil
	for _, v := range voters {
		c.list = append(c.list, v.Address)
	}
}

// Listed returns the addresses of the first voters, and then the other bootstrap servers.
func (c *Candidate) Listed() []string {
	others := slices.DeleteFunc(slices.Clone(c.servers), func(address string) bool { return slices.Contains(c.list, address) })
	return slices.Concat(c.list, others)
}

// Statement returns the current answer to other nodes.
func (c *Candidate) Statement() Statement { return c.self }

// SetAddresses replaces Statement.Addresses. ownNames are the listed addresses that cannot lead to any other machine.
func (c *Candidate) SetAddresses(addresses, ownNames []string) {
	c.self.Addresses, c.ownNames = addresses, ownNames
}

// Remember notes a cluster to which this node has belonged.
func (c *Candidate) Remember(cluster Cluster) {
	for _, address := range cluster.Members {
		if len(c.remembered) < maxRemembered {
			c.remembered[address] = cluster.ID
		}
	}
}

// Questions returns the addresses to ask in the next round.
func (c *Candidate) Questions() []string {
	addresses := slices.AppendSeq(c.Listed(), maps.Keys(c.remembered))
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// FollowUps returns the further addresses to ask in a round: those that other nodes have for this one.
func (c *Candidate) FollowUps(answers map[string]Answer) (addresses []string) {
	for _, s := range c.statements(answers) {
		address := addressOf(s.Voters, c.self.NodeID)
		if _, asked := answers[address]; address != "" && !asked && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// OwnEntries returns the bootstrap servers that have led to this process.
func (c *Candidate) OwnEntries(answers map[string]Answer) []string {
	return c.ownAmong(c.servers, answers)
}

func (c *Candidate) ownAmong(addresses []string, answers map[string]Answer) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(address string) bool { return !c.isSelf(answers[address]) })
}

func (c *Candidate) isSelf(a Answer) bool {
	return a.Statement != nil && a.Statement.Process == c.self.Process
}

// Decide ends a round. answers has an entry for each of Questions and FollowUps. listened says that the node's port has
// been open for long enough that a running cluster would have claimed it.
func (c *Candidate) Decide(answers map[string]Answer, listened bool) Decision {
	c.self.Voters, c.self.Obstacle = nil, ""
	c.rememberListedClusters(answers)
	if c.hasRival(answers) {
		c.list, c.formatted = c.servers, nil
	}
	checks := []func(map[string]Answer) Decision{
		c.findListedCluster, c.findFormerCluster, c.checkLogins, c.checkAllAnswer, c.checkListed, c.checkIdentities,
		c.checkFormatted, c.checkFormerMembersGone,
	}
	for _, check := range checks {
		if d := check(answers); d.Reason != "" {
			c.self.Obstacle = d.Reason
			return d
		}
	}
	if !listened {
		return Decision{Reason: "a running cluster may still claim this node", Remedy: "wait"}
	}
	c.self.Voters = c.voters(answers)
	if d := c.checkAgreement(answers); d.Reason != "" {
		return d
	}
	return Decision{Found: c.self.Voters}
}

// listed is a Statement with the first listed address that has led to its process.
type listed struct {
	*Statement
	address string
}

// statements returns one Statement for each process behind the list.
func (c *Candidate) statements(answers map[string]Answer) (all []listed) {
	for _, address := range c.list {
		s := answers[address].Statement
		if s != nil && !slices.ContainsFunc(all, func(l listed) bool { return l.Process == s.Process }) {
			all = append(all, listed{s, address})
		}
	}
	return all
}

func (c *Candidate) voters(answers map[string]Answer) (voters []config.Voter) {
	for _, s := range c.statements(answers) {
		voters = append(voters, config.Voter{ID: s.NodeID, Address: s.address})
	}
	slices.SortFunc(voters, func(a, b config.Voter) int { return cmp.Compare(a.ID, b.ID) })
	return voters
}

func addressOf(voters []config.Voter, node int32) string {
	for _, v := range voters {
		if v.ID == node {
			return v.Address
		}
	}
	return ""
}

func nodeIDs(voters []config.Voter) (ids []int32) {
	for _, v := range voters {
		ids = append(ids, v.ID)
	}
	slices.Sort(ids)
	return ids
}

func (c *Candidate) rememberListedClusters(answers map[string]Answer) {
	for _, address := range c.Listed() {
		if m := answers[address].Member; m != nil {
			c.Remember(*m)
		}
	}
}

// hasRival reports whether a bootstrap server is about to found another cluster than that of the formatted voters, as when
// each of three nodes was formatted with --standalone.
func (c *Candidate) hasRival(answers map[string]Answer) bool {
	return c.formatted != nil && slices.ContainsFunc(c.servers, func(address string) bool {
		s := answers[address].Statement
		switch {
		case s == nil:
			return false
		case len(s.Formatted) > 0:
			return !slices.Equal(s.Formatted, c.self.Formatted)
		}
		return len(s.Voters) > 0 && !slices.ContainsFunc(c.formatted, func(v config.Voter) bool { return slices.Contains(nodeIDs(s.Voters), v.ID) })
	})
}

const noControllerRemedy = "start a majority of that cluster's voters; if they have lost their disks, run millrace recover-quorum on " +
	"another of its nodes; to create a new cluster instead, empty the log dirs of all its nodes"

func (c *Candidate) findListedCluster(answers map[string]Answer) Decision {
	var members []string
	var id string
	for _, address := range c.Listed() {
		m := answers[address].Member
		if m == nil {
			continue
		}
		if len(members) > 0 && m.ID != id {
			return Decision{
				Reason: fmt.Sprintf("%s belongs to the cluster %s, but %s to the cluster %s", members[0], id, address, m.ID),
				Remedy: "list the nodes of only one cluster in " + config.JoinKey,
			}
		}
		members, id = append(members, address), m.ID
	}
	return joinThrough(members, id)
}

// findFormerCluster applies only to a node that could found a cluster. Any other joins nothing but the listed nodes.
func (c *Candidate) findFormerCluster(answers map[string]Answer) Decision {
	if len(c.ownAmong(c.Listed(), answers)) == 0 {
		return Decision{}
	}
	for _, address := range slices.Sorted(maps.Keys(c.remembered)) {
		if m := answers[address].Member; m != nil && m.ID == c.remembered[address] {
			return joinThrough([]string{address}, m.ID)
		}
	}
	return Decision{}
}

func joinThrough(members []string, clusterID string) Decision {
	if len(members) == 0 {
		return Decision{}
	}
	reason := fmt.Sprintf("the cluster %s exists at %s, and has not admitted this node yet", clusterID, strings.Join(members, ","))
	return Decision{Join: members, Reason: reason, Remedy: noControllerRemedy}
}

const formatRemedy = "kafka-storage format has chosen the first voters, and a new cluster needs all of them; to choose others, " +
	"format the log dirs again, or empty them so that " + config.JoinKey + " decides"

func (c *Candidate) checkFormatted(answers map[string]Answer) Decision {
	for _, v := range c.formatted {
		if id := answers[v.Address].Statement.NodeID; id != v.ID {
			return Decision{Reason: fmt.Sprintf("the log dirs name the voter %v, but node %d is at that address", v, id), Remedy: formatRemedy}
		}
	}
	return Decision{}
}

// checkLogins covers all bootstrap servers, because one that refuses this node runs, and may belong to a cluster.
func (c *Candidate) checkLogins(answers map[string]Answer) Decision {
	var refusals []string
	for _, address := range c.Listed() {
		if a := answers[address]; a.Refused {
			refusals = append(refusals, fmt.Sprintf("%s (%v)", address, a.Err))
		}
	}
	if len(refusals) == 0 {
		return Decision{}
	}
	return Decision{Reason: "this node cannot log in at " + strings.Join(refusals, ", "), Remedy: "correct the security settings", Refused: true}
}

func (c *Candidate) checkAllAnswer(answers map[string]Answer) Decision {
	var failures []string
	for _, address := range c.list {
		if a := answers[address]; a.Statement == nil {
			failures = append(failures, fmt.Sprintf("%s (%v)", address, a.Err))
		}
	}
	if len(failures) == 0 {
		return Decision{}
	}
	remedy := "start those nodes, or correct " + config.JoinKey + "; a new cluster needs every controller in that list"
	if c.formatted != nil {
		remedy = "start those nodes; " + formatRemedy
	}
	return Decision{Reason: "no listed node belongs to a cluster, and these do not answer: " + strings.Join(failures, ", "), Remedy: remedy}
}

func (c *Candidate) checkListed(answers map[string]Answer) Decision {
	own := c.ownAmong(c.list, answers)
	isOwnName := func(address string) bool { return slices.Contains(c.ownNames, address) }
	switch {
	case c.formatted != nil && len(own) > 0: // the node IDs show whether each address leads to the right node
	case c.formatted != nil:
		return Decision{Reason: fmt.Sprintf("the first voters %v have not formed a cluster yet, and this node is not one of them", c.formatted),
			Remedy: "see the logs of those nodes; " + formatRemedy}
	case len(own) == 0:
		return Decision{
			Reason: "the listed nodes have not formed a cluster yet, and no listed address leads to this node",
			Remedy: "see the logs of the listed nodes; to make this node one of the first voters, add it to " + config.JoinKey + " on all controllers",
		}
	case len(own) == len(c.list) && !slices.ContainsFunc(own, isOwnName):
		return Decision{
			Reason: fmt.Sprintf("%s leads only to this node, but is not its own name and might lead other nodes to themselves", strings.Join(own, ",")),
			Remedy: "list each controller under its own name in " + config.JoinKey + "; if this is the only one, put that address in advertised.listeners too",
		}
	}
	return Decision{}
}

func (c *Candidate) checkIdentities(answers map[string]Answer) Decision {
	all := c.statements(answers)
	for i, s := range all {
		if s.NodeID < 0 {
			return Decision{Reason: "the node at " + s.address + " has no node.id", Remedy: "give each controller of a new cluster its own node.id"}
		}
		for _, other := range all[:i] {
			switch {
			case other.NodeID == s.NodeID:
				return Decision{
					Reason: fmt.Sprintf("the nodes at %s and %s both have node.id %d", other.address, s.address, s.NodeID),
					Remedy: "give each node its own node.id",
				}
			case other.ClusterID != "" && s.ClusterID != "" && other.ClusterID != s.ClusterID:
				return Decision{
					Reason: fmt.Sprintf("the node at %s has the cluster ID %s, but the one at %s has %s", other.address, other.ClusterID, s.address, s.ClusterID),
					Remedy: "format all nodes with one cluster ID, or empty their log dirs",
				}
			}
		}
	}
	return Decision{}
}

// checkFormerMembersGone counts a member as gone if its address now belongs to a node without a quorum, or to one of
// another cluster.
func (c *Candidate) checkFormerMembersGone(answers map[string]Answer) Decision {
	var left []string
	for _, address := range slices.Sorted(maps.Keys(c.remembered)) {
		a := answers[address]
		isCandidate := slices.ContainsFunc(c.statements(answers), func(s listed) bool { return slices.Contains(s.Addresses, address) })
		if a.Statement == nil && a.Member == nil && !isCandidate {
			left = append(left, address)
		}
	}
	if len(left) == 0 {
		return Decision{}
	}
	return Decision{
		Reason: fmt.Sprintf("all listed nodes are empty, but the cluster %s has had further members, which do not answer: %s",
			c.remembered[left[0]], strings.Join(left, ",")),
		Remedy: "mount the disks, or start those members; to create a new cluster instead, stop them for good, remove this node's " +
			"membership record if it has one, and restart it",
	}
}

func (c *Candidate) checkAgreement(answers map[string]Answer) Decision {
	own := nodeIDs(c.self.Voters)
	for _, s := range c.statements(answers) {
		theirs, address := nodeIDs(s.Voters), addressOf(s.Voters, c.self.NodeID)
		switch {
		case s.Process == c.self.Process:
		case len(theirs) == 0:
			return Decision{
				Reason: fmt.Sprintf("node %d at %s is not ready: %s", s.NodeID, s.address, cmp.Or(s.Obstacle, "it has just started")),
				Remedy: "see the log of that node",
			}
		case !slices.Equal(theirs, own):
			return Decision{
				Reason: fmt.Sprintf("this node lists the nodes %v, but node %d at %s lists %v", own, s.NodeID, s.address, theirs),
				Remedy: "list the same controllers in " + config.JoinKey + " on all of them",
			}
		case !c.isSelf(answers[address]):
			return Decision{
				Reason: fmt.Sprintf("node %d at %s has node %d at %s, which does not lead to this node from here", s.NodeID, s.address, c.self.NodeID, address),
				Remedy: "give each node its own node.id, and use the same addresses in " + config.JoinKey + " on all controllers",
			}
		}
	}
	return Decision{}
}
