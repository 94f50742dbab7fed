package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"millrace/broker/cluster/founding"
	"millrace/broker/cluster/transport"
	"millrace/net/peer"
)

// FounderClaimWait is how long a node listens before it agrees to found a cluster. It exceeds the longest pause between
// two Claims, and the second after which TCP tries again to connect.
const FounderClaimWait = searchInterval + ClaimWait

// rejectionWait is how long a node that all others reject keeps listening. They ask it meanwhile, and so learn of the
// failed login too.
const rejectionWait = time.Second

// Candidacy runs a founding.Candidate: it asks the other nodes, and answers them. Any goroutine may use it, but only
// one may call Round.
type Candidacy struct {
	dialer peer.Dialer

	// Round owns these. refusals has the failed logins at the addresses that have not answered since.
	refusals      map[string]error
	rejectedSince time.Time // zero unless every listed address rejects this node

	mu        sync.Mutex
	candidate *founding.Candidate
}

// NewCandidacy takes over the Candidate.
func NewCandidacy(c *founding.Candidate, dialer peer.Dialer) *Candidacy {
	return &Candidacy{candidate: c, dialer: dialer, refusals: map[string]error{}}
}

// Serve is the transport.Handler of the candidate's controller listener.
func (c *Candidacy) Serve(_ context.Context, _ int32, data []byte) []byte {
	return statementReply(c.receive(data))
}

// ServeBrokerListener is the transport.Handler of its inter-broker listener, where a cluster claims a member that is not a
// voter. It makes no statement, because that address cannot be a voter's.
func (c *Candidacy) ServeBrokerListener(_ context.Context, _ int32, data []byte) []byte {
	c.receive(data)
	return appendJSON(nil, inquiryReply{Error: "this is the broker's listener of a node without a cluster; only controller listeners can found one"})
}

// receive notes an inquiry's Claim, and returns the current statement.
func (c *Candidacy) receive(data []byte) founding.Statement {
	var q inquiry
	_, err := readJSON(data, &q)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && q.Claim != nil && q.Claim.NodeID == c.candidate.Statement().NodeID {
		c.candidate.Remember(founding.Cluster{ID: q.Claim.ClusterID, Members: q.Claim.Others})
	}
	return c.candidate.Statement()
}

// ServeStatement returns the transport.Handler of a first voter that has not opened its metadata log yet.
func ServeStatement(s founding.Statement) transport.Handler {
	return func(context.Context, int32, []byte) []byte { return statementReply(s) }
}

// statementReply returns a reply from which a candidate reads the statement. Any other node sees only its error.
func statementReply(s founding.Statement) []byte {
	text := "a listed controller is running, but belongs to no cluster yet"
	if s.Obstacle != "" {
		text += ": " + s.Obstacle
	}
	return appendJSON(nil, inquiryReply{Error: text, Statement: &s})
}

// Locator returns the arguments of founding.Candidate.SetAddresses, given the listed addresses that lead to this node.
type Locator func(ownEntries []string) (addresses, ownNames []string)

// Round asks all nodes once and decides. It fails if every listed address rejects this node in a way that waiting does not cure.
func (c *Candidacy) Round(ctx context.Context, listened bool, locate Locator) (founding.Decision, error) {
	answers := map[string]founding.Answer{}
	c.mu.Lock()
	questions := c.candidate.Questions()
	c.mu.Unlock()
	c.askAll(ctx, questions, answers)
	c.mu.Lock()
	followUps, own := c.candidate.FollowUps(answers), c.candidate.OwnEntries(answers)
	c.mu.Unlock()
	c.askAll(ctx, followUps, answers)
	addresses, ownNames := locate(own)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.candidate.SetAddresses(addresses, ownNames)
	c.keepRefusals(answers)
	return c.candidate.Decide(answers, listened), c.lastingRejection(answers)
}

// keepRefusals replaces the silence of a node that has refused a login with that refusal, because of which it may have exited.
func (c *Candidacy) keepRefusals(answers map[string]founding.Answer) {
	for _, address := range c.candidate.Listed() {
		switch err := answers[address].Err; {
		case err == nil:
			delete(c.refusals, address)
		case errors.Is(err, peer.ErrAuthentication):
			c.refusals[address] = err
			answers[address] = founding.Answer{Err: err, Refused: true}
		case c.refusals[address] != nil:
			answers[address] = founding.Answer{Err: fmt.Errorf("%w; since then: %v", c.refusals[address], err), Refused: true}
		}
	}
}

func (c *Candidacy) lastingRejection(answers map[string]founding.Answer) error {
	err := rejectedByAll(c.candidate.Listed(), answers)
	switch {
	case err == nil:
		c.rejectedSince = time.Time{}
	case c.rejectedSince.IsZero():
		c.rejectedSince = time.Now()
	case time.Since(c.rejectedSince) >= rejectionWait:
		return err
	}
	return nil
}

func rejectedByAll(list []string, answers map[string]founding.Answer) (err error) {
	for _, address := range list {
		err = answers[address].Err
		if !errors.Is(err, peer.ErrAuthentication) && !errors.Is(err, peer.ErrNotPeer) {
			return nil
		}
	}
	return err
}

func (c *Candidacy) askAll(ctx context.Context, addresses []string, answers map[string]founding.Answer) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	results := make([]founding.Answer, len(addresses))
	var asked sync.WaitGroup
	for i, address := range addresses {
		asked.Go(func() { results[i] = c.ask(ctx, address) })
	}
	asked.Wait()
	for i, address := range addresses {
		answers[address] = results[i]
	}
}

// surveyTimeout bounds the questions of one round, including the look-up of names.
const surveyTimeout = 3 * time.Second

func (c *Candidacy) ask(ctx context.Context, address string) founding.Answer {
	r, err := sendInquiry(ctx, c.dialer, address, inquiry{})
	switch {
	case err != nil:
		return founding.Answer{Err: err}
	case r.Statement != nil:
		r.Statement.ClusterID = r.ClusterID
		return founding.Answer{Statement: r.Statement}
	case r.Error != "":
		return founding.Answer{Err: fmt.Errorf("the node says: %s", r.Error)}
	}
	existing := &founding.Cluster{ID: r.ClusterID}
	for _, m := range r.Members {
		existing.Members = append(existing.Members, m.Address)
	}
	return founding.Answer{Member: existing}
}
