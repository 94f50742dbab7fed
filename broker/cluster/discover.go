package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"millrace/broker/cluster/founding"
	"millrace/broker/cluster/transport"
	"millrace/net/peer"
	"millrace/net/wait"
	"millrace/replication/quorum"
)

const (
	// searchInterval is how long a node waits for a leader before it asks other nodes for the voters, and again.
	searchInterval = time.Second
	// maxBrokersAsked bounds the brokers that are asked in one round, since all nodes may be searching at once.
	maxBrokersAsked = 8
)

// NewNodeID, as the ID of a joining node, asks the controller to choose one.
const NewNodeID = -1

// Description is what a node tells an outsider about its cluster.
type Description struct {
	ClusterID string  `json:"-"`
	Voters    []Voter `json:"Voters"`
	Recorded  bool    `json:"Recorded"` // see quorum.Members
	Offset    int64   `json:"Offset"`   // Voters is at least as recent as the metadata log up to here
	NodeID    int32   `json:"NodeID"`   // set by Join
	// Registered is set by Join to the address of a broker that is registered with NodeID.
	Registered string         `json:"Registered,omitempty"`
	History    quorum.History `json:"history"`
	Members    []Member       `json:"members"`
}

// Voter is a quorum.Voter in a Description.
type Voter struct {
	ID        quorum.NodeID `json:"ID"`
	Address   string        `json:"Address"`
	Directory [16]byte      `json:"Directory"`
}

// inquiry is a request that any node answers, also to a node that is not a member.
type inquiry struct {
	Admit *admitRequest `json:"Admit,omitempty"`
	Claim *Claim        `json:"claim,omitempty"`
}

type inquiryReply struct {
	Description
	Error string `json:"Error,omitempty"`
	// Statement is set by a controller that has no quorum yet.
	Statement *founding.Statement `json:"statement,omitempty"`
}

// Describe asks the node at address about its cluster.
func Describe(ctx context.Context, dialer peer.Dialer, address string) (Description, error) {
	return inquire(ctx, dialer, address, inquiry{})
}

// Join is like Describe, and also has the controller reserve a node ID, which may be NewNodeID.
func Join(ctx context.Context, dialer peer.Dialer, address string, nodeID int32) (Description, error) {
	return inquire(ctx, dialer, address, inquiry{Admit: &admitRequest{nodeID}})
}

func inquire(ctx context.Context, dialer peer.Dialer, address string, q inquiry) (Description, error) {
	r, err := sendInquiry(ctx, dialer, address, q)
	if err != nil {
		return Description{}, err
	}
	if r.Error != "" {
		return Description{}, errors.New(r.Error)
	}
	return r.Description, nil
}

func sendInquiry(ctx context.Context, dialer peer.Dialer, address string, q inquiry) (r inquiryReply, err error) {
	answer, clusterID, err := transport.Inquire(ctx, dialer, address, appendJSON(nil, q))
	if err != nil {
		return r, err
	}
	_, err = readJSON(answer, &r)
	r.ClusterID = clusterID
	return r, err
}

// serveRemote is the transport.Handler.
func (c *Client) serveRemote(ctx context.Context, from int32, data []byte) []byte {
	if from != transport.Outsider {
		return c.service.serveRemote(ctx, from, data)
	}
	d, err := c.answerInquiry(ctx, data)
	if err != nil {
		return appendJSON(nil, inquiryReply{Error: err.Error()})
	}
	r := inquiryReply{Description: d}
	if d.History.Quorum == 0 {
		r.Statement = c.opts.Statement
	}
	return appendJSON(nil, r)
}

func (c *Client) answerInquiry(ctx context.Context, data []byte) (d Description, err error) {
	var q inquiry
	if _, err := readJSON(data, &q); err != nil {
		return d, err
	}
	if q.Claim != nil {
		c.receiveClaim(*q.Claim)
	}
	if q.Admit != nil {
		r, err := c.callAndAwait(ctx, q.Admit, c.opts.Store.AwaitApplied)
		if err != nil {
			return d, err
		}
		d.NodeID = r.NodeID
		d.Registered, _, _ = c.brokerAddress(c.opts.Store.Image(), d.NodeID) // there is usually none
	}
	status := c.opts.Store.Quorum().Status()
	d.Voters = convertAll(status.Listed, func(v quorum.Voter) Voter { return Voter(v) })
	d.Offset, d.Recorded = status.AppliedOffset, c.opts.Store.Members().Recorded
	d.History, d.Members = status.History, c.members(status.Listed, c.opts.Store.Image())
	return d, nil
}

// admitRequest may be repeated: an ID that was reserved in vain stays unused.
type admitRequest struct {
	NodeID int32 `json:"NodeID"`
}

func (*admitRequest) operation() operation   { return opAdmitNode }
func (*admitRequest) mayComeFrom(int32) bool { return true }

func (q *admitRequest) serve(_ context.Context, s *service, r *reply) (err error) {
	if q.NodeID < NewNodeID {
		return fmt.Errorf("%w: node ID %d", errMalformed, q.NodeID)
	}
	r.NodeID, err = s.Controller.AdmitNode(q.NodeID)
	return err
}

// followMembers keeps the Transport connected to the voters.
func (c *Client) followMembers() {
	for {
		members, changed := c.opts.Store.Quorum().Members()
		c.opts.Transport.SetVoters(members.Contacts)
		if !wait.Receive(c.ctx.Done(), changed) {
			return
		}
	}
}

// searchQuorum asks other nodes for the voters while this node has no leader. The voters that it knows may all have been
// replaced, and a new node knows none.
func (c *Client) searchQuorum() {
	if len(c.opts.Transport.Config().Voters) == 0 && !c.opts.Store.Members().Recorded {
		c.askForVoters()
	}
	for c.ctx.Err() == nil {
		l, changed := c.opts.Store.Leadership()
		var waited <-chan time.Time
		if l.Leader == quorum.NoNode && !c.opts.Store.Members().Alone {
			waited = time.After(searchInterval)
		}
		select {
		case <-waited:
			c.askForVoters()
		case <-changed:
		case <-c.ctx.Done():
		}
	}
}

func (c *Client) askForVoters() {
	var asked sync.WaitGroup
	for _, address := range c.knownAddresses() {
		asked.Go(func() {
			d, err := c.exchangeHistory(c.ctx, address)
			if err != nil || d.ClusterID != c.opts.ClusterID {
				return
			}
			// A list that is not recorded is only the other node's configuration, which does not override this node's.
			if len(d.Voters) > 0 && (d.Recorded || len(c.opts.Transport.Config().Voters) == 0) {
				c.opts.Store.Quorum().Suggest(convertAll(d.Voters, func(v Voter) quorum.Voter { return quorum.Voter(v) }), d.Offset)
			}
		})
	}
	asked.Wait()
}

// knownAddresses returns the configured addresses, those of the voters, and those of some brokers.
func (c *Client) knownAddresses() []string {
	cfg := c.opts.Transport.Config()
	addresses := slices.Clone(cfg.Join)
	for _, v := range cfg.Voters {
		addresses = append(addresses, v.Address)
	}
	for _, v := range c.opts.Store.Members().Contacts {
		addresses = append(addresses, v.Address)
	}
	brokers := c.opts.Store.Image().Brokers
	for _, i := range rand.Perm(len(brokers))[:min(len(brokers), maxBrokersAsked)] {
		if n := brokers[i]; n.ID != c.opts.NodeID && len(n.EndPoints) > 0 {
			addresses = append(addresses, n.EndPoints[0].Address())
		}
	}
	slices.Sort(addresses)
	return slices.DeleteFunc(slices.Compact(addresses), func(a string) bool { return a == "" })
}
