package replays

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/kerberos"
	"millrace/segment/vfs"
)

// The keys of a node's settings in the metadata.
const (
	keysSetting      = "kerberos.key.ids"
	plaintextSetting = "kerberos.plaintext"
)

const (
	confirmTimeout = 5 * time.Second
	// A node asks the voters about at most maxAsking logins at a time, and about maxAskingForClient of one principal.
	maxAsking          = 32
	maxAskingForClient = 8
)

// AskVoter calls Serve on another node.
type AskVoter func(ctx context.Context, voter int32, login json.RawMessage) error

// Guard confirms the logins of one node. Call AddListener, Open and Join in that order. It refuses logins until then.
type Guard struct {
	log       *slog.Logger
	keyIDs    []string
	plaintext bool // a listener without TLS accepts tickets
	cache     *durableCache
	asking    *fair.Semaphore
	cluster   atomic.Pointer[cluster]
}

type cluster struct {
	image func() *meta.Image
	ask   AskVoter
}

// login is the request to a voter.
type login struct {
	Authenticator kerberos.Authenticator `json:"Authenticator"`
	ClockSkew     time.Duration          `json:"ClockSkew"`
}

// New returns a Guard without listeners.
func New(log *slog.Logger) *Guard {
	return &Guard{log: log, asking: fair.NewSemaphore(maxAsking, maxAskingForClient)}
}

// AddListener declares a listener that accepts tickets. keyIDs is the result of kerberos.Acceptor.KeyIDs.
func (g *Guard) AddListener(keyIDs []string, plaintext bool) {
	g.keyIDs = slices.Compact(slices.Sorted(slices.Values(append(g.keyIDs, keyIDs...))))
	g.plaintext = g.plaintext || plaintext
}

// Settings returns what the node must add to its settings in the metadata.
func (g *Guard) Settings() map[string]string {
	if len(g.keyIDs) == 0 {
		return nil
	}
	return map[string]string{keysSetting: strings.Join(g.keyIDs, ","), plaintextSetting: fmt.Sprint(g.plaintext)}
}

// Open names the directory of the file. Serve may be called afterwards.
func (g *Guard) Open(disk vfs.FS, dir string) {
	g.cache = newDurableCache(disk, dir, g.log)
	if g.plaintext {
		g.cache.create()
	}
}

// Join gives the Guard the metadata, which must be up to date.
func (g *Guard) Join(image func() *meta.Image, ask AskVoter) { g.cluster.Store(&cluster{image, ask}) }

// Close ends the writes to the file.
func (g *Guard) Close() {
	if g.cache != nil {
		g.cache.close()
	}
}

// Confirm implements kerberos.AcceptorOptions.Confirm. Every error is a kerberos.ErrReplay.
func (g *Guard) Confirm(ctx context.Context, a kerberos.Authenticator, clockSkew time.Duration) error {
	err := g.confirm(ctx, login{a, clockSkew})
	if err == nil || err == kerberos.ErrReplay {
		return err
	}
	return fmt.Errorf("%w: %w", kerberos.ErrReplay, err)
}

func (g *Guard) confirm(ctx context.Context, l login) error {
	c := g.cluster.Load()
	if c == nil {
		return errors.New("the node is still starting")
	}
	im := c.image()
	other, shared := g.sharesKey(im)
	// The metadata has no keys of a controller that is no voter, so the other nodes would not ask about a replay.
	unlisted := !slices.Contains(im.NodeIDs(), im.NodeID)
	if unlisted && shared {
		return fmt.Errorf("node %d has the same key, and this controller is not a voter; log in at a voter, or give each node its own key", other)
	}
	if !shared && !unlisted && !g.plaintext {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if err := g.cache.add(ctx, l.Authenticator, l.ClockSkew); err != nil || !shared && !unlisted {
		return err
	}
	if err := g.askVoters(ctx, im, c.ask, l); err != nil {
		return fmt.Errorf("another node may have the same key, and no majority of the controllers has confirmed the login: %w", err)
	}
	return nil
}

// sharesKey returns another node that accepts this node's tickets, if either of the two does so without TLS.
func (g *Guard) sharesKey(im *meta.Image) (node int32, found bool) {
	isOwn := func(id string) bool { return slices.Contains(g.keyIDs, id) }
	for _, node := range im.NodeIDs() {
		ids, _ := im.BrokerSetting(node, keysSetting)
		plaintext, _ := im.BrokerSetting(node, plaintextSetting)
		if node != im.NodeID && (g.plaintext || plaintext == "true") && slices.ContainsFunc(strings.Split(ids, ","), isOwn) {
			return node, true
		}
	}
	return 0, false
}

// askVoters returns nil when a majority has recorded l as new. This node has done so already.
func (g *Guard) askVoters(ctx context.Context, im *meta.Image, ask AskVoter, l login) error {
	client := fair.User{Name: string(l.Authenticator.Client[:])}
	if err := g.asking.Acquire(ctx, client, 1); err != nil {
		return err
	}
	defer g.asking.Release(client, 1)
	request, err := json.Marshal(l)
	if err != nil {
		return err
	}
	voters := im.Voters()
	answers := make(chan error, len(voters))
	for _, v := range voters {
		if int32(v.ID) == im.NodeID {
			answers <- nil
		} else {
			go func() { answers <- ask(ctx, int32(v.ID), request) }()
		}
	}
	for agreed, refused := 0, 0; agreed <= len(voters)/2; {
		if 2*refused >= len(voters) {
			return fmt.Errorf("%d of %d have failed, the last with: %w", refused, len(voters), err)
		}
		if err = <-answers; err == nil {
			agreed++
		} else {
			refused++
		}
	}
	return nil
}

// Serve records a login at another node. It returns nil if the login is new.
func (g *Guard) Serve(ctx context.Context, request json.RawMessage) error {
	var l login
	if err := json.Unmarshal(request, &l); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return g.cache.add(ctx, l.Authenticator, l.ClockSkew)
}
