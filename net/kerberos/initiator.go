package kerberos

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/sasl"

	"millrace/net/wait"
)

// Mechanism is the name of the SASL mechanism.
const Mechanism = "GSSAPI"

const (
	fetchTimeout = time.Minute
	// fetchPause is the least time between two requests for the ticket of one host.
	fetchPause = time.Second
)

// InitiatorOptions configures an Initiator.
type InitiatorOptions struct {
	Identity           // without a Keytab, the ticket cache says who logs in
	TicketCache string // "" means the user's default
	Service     string // the first component of the services' principals
	// OneWay leaves out mutual authentication, as Kafka's Java client and sarama do. Tests set it.
	OneWay bool
}

// Initiator is a franz-go mechanism that logs in at SERVICE/HOST, and makes the service prove its identity too. It keeps
// one ticket for each host, so an outage of the KDC goes unnoticed until that ticket expires.
type Initiator struct {
	o      InitiatorOptions
	conf   *krb5Conf
	keytab *keytabFile // nil if the ticket cache is used

	mu    sync.Mutex
	hosts map[string]*hostTicket
}

// hostTicket is guarded by Initiator.mu.
type hostTicket struct {
	ticket   *ticket       // may be nil or expired
	renewAt  time.Time     // half way through the ticket's life
	doubtful bool          // the host has not answered the latest use of the ticket, perhaps because it has a new key
	fetching chan struct{} // closed when the request in progress ends; nil if there is none
	fetched  time.Time     // when the latest request ended
	err      error         // of the latest request
}

// NewInitiator reads krb5.conf, and the keytab or the ticket cache. It does not contact the KDC.
func NewInitiator(o InitiatorOptions) (i *Initiator, err error) {
	i = &Initiator{o: o, hosts: map[string]*hostTicket{}}
	if i.conf, err = loadConf(o.ConfigFile); err != nil {
		return nil, err
	}
	if o.Keytab == "" {
		_, err = readTicketCache(o.TicketCache)
	} else {
		i.keytab, err = openKeytab(o.Keytab, o.Principal, i.conf, o.Logger)
	}
	return i, err
}

// Principal returns the full name of the keytab's principal, or "" if the ticket cache is used.
func (i *Initiator) Principal() string {
	if i.keytab == nil {
		return ""
	}
	return i.keytab.principal.String()
}

// Name implements sasl.Mechanism.
func (*Initiator) Name() string { return Mechanism }

// Authenticate implements sasl.Mechanism. addr is HOST:PORT.
func (i *Initiator) Authenticate(ctx context.Context, addr string) (_ sasl.Session, token []byte, err error) {
	defer recoverMalformed(&err)
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, err
	}
	t, accepted, err := i.ticketFor(ctx, strings.ToLower(strings.TrimSuffix(host, ".")))
	if err != nil {
		return nil, nil, err
	}
	s := &clientSession{sessionKey: t.sessionKey, accepted: accepted}
	if s.auth, err = types.NewAuthenticator(t.client.realm, t.client.wireName()); err != nil {
		return nil, nil, err
	}
	s.auth.Cksum = gssChecksum(gssMutual | gssIntegrity)
	if i.o.OneWay {
		s.auth.Cksum, s.context = gssChecksum(gssIntegrity), &securityContext{key: t.sessionKey, sequence: uint64(s.auth.SeqNumber)}
		accepted()
	}
	req, err := messages.NewAPReq(t.Ticket, t.sessionKey, s.auth)
	if err != nil {
		return nil, nil, err
	}
	if !i.o.OneWay {
		types.SetFlag(&req.APOptions, flags.APOptionMutualRequired)
	}
	message, err := req.Marshal()
	return s, frameToken(requestPrefix, message), err
}

// gssChecksum returns the checksum of an authenticator without channel bindings.
func gssChecksum(contextFlags uint32) types.Checksum {
	sum := make([]byte, gssChecksumBytes)
	sum[0] = 16 // the size of the bindings
	binary.LittleEndian.PutUint32(sum[gssFlagsAt:], contextFlags)
	return types.Checksum{CksumType: gssChecksumType, Checksum: sum}
}

// ticketFor waits for the KDC only if it has no valid ticket. The caller calls accepted if the host takes the ticket.
func (i *Initiator) ticketFor(ctx context.Context, host string) (t *ticket, accepted func(), err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	h, now := cmp.Or(i.hosts[host], &hostTicket{}), time.Now()
	i.hosts[host] = h
	valid := func() bool { return h.ticket != nil && now.Before(h.ticket.expires) }
	if (h.doubtful || now.After(h.renewAt)) && h.fetching == nil && now.Sub(h.fetched) >= fetchPause {
		h.fetching = make(chan struct{})
		go i.refresh(host, h)
	}
	if done := h.fetching; !valid() && done != nil {
		i.mu.Unlock()
		wait.Receive(ctx.Done(), done)
		i.mu.Lock()
	}
	if !valid() {
		return nil, nil, cmp.Or(h.err, errors.New("the KDC has not issued a ticket in time"))
	}
	h.doubtful = true
	return h.ticket, func() {
		i.mu.Lock()
		defer i.mu.Unlock()
		h.doubtful = false
	}, nil
}

// refresh outlives the login that has started it, so that the next login finds a ticket even if the first KDC is down.
func (i *Initiator) refresh(host string, h *hostTicket) {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	t, err := i.fetch(ctx, host)
	i.mu.Lock()
	defer i.mu.Unlock()
	if err != nil && h.err == nil {
		cmp.Or(i.o.Logger, slog.Default()).Warn("failed to get a Kerberos ticket", "host", host, "err", err)
	}
	close(h.fetching)
	h.fetching, h.fetched, h.err = nil, time.Now(), err
	if err == nil {
		h.ticket, h.renewAt = t, h.fetched.Add(t.expires.Sub(h.fetched)/2)
	}
}

func (i *Initiator) fetch(ctx context.Context, host string) (t *ticket, err error) {
	defer recoverMalformed(&err)
	var tgt *ticket
	if i.keytab == nil {
		tgt, err = readTicketCache(i.o.TicketCache)
	} else if tgt, err = i.keytab.logIn(ctx); err != nil {
		err = fmt.Errorf("log in to Kerberos as %s: %w", i.keytab.principal, err)
	}
	if err != nil {
		return nil, err
	}
	ask := func(host string) (*ticket, error) {
		service := principal{[]string{i.o.Service, host}, cmp.Or(i.conf.realmOf(host), tgt.client.realm)}
		t, err := i.conf.serviceTicket(ctx, tgt, service)
		if err != nil {
			return nil, fmt.Errorf("get a Kerberos ticket for %s: %w", service, err)
		}
		return t, nil
	}
	t, err = ask(host)
	if refusal, ok := errors.AsType[*kdcError](err); !ok || refusal.code != errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN {
		return t, err
	}
	for _, name := range fullNames(ctx, host) {
		if t, err := ask(name); err == nil {
			return t, nil
		}
	}
	return nil, err
}

// fullNames returns the names that Java would put into the principal: those of an address, or those that extend a
// host name by a domain.
func fullNames(ctx context.Context, host string) (names []string) {
	addrs, _ := net.DefaultResolver.LookupHost(ctx, host) // without other names, the caller reports the KDC's refusal
	for _, addr := range addrs {
		found, _ := net.DefaultResolver.LookupAddr(ctx, addr)
		for _, name := range found {
			name = strings.ToLower(strings.TrimSuffix(name, "."))
			if (net.ParseIP(host) != nil || strings.HasPrefix(name, host+".")) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// clientSession is the client's end of one login.
type clientSession struct {
	sessionKey types.EncryptionKey
	auth       types.Authenticator
	accepted   func()
	context    *securityContext // nil until the service has proved its identity
}

// Challenge implements sasl.Session.
func (s *clientSession) Challenge(token []byte) (done bool, response []byte, err error) {
	defer recoverMalformed(&err)
	if s.context == nil {
		return false, nil, s.checkReply(token)
	}
	offer, err := s.context.unwrap(token)
	if err != nil {
		return false, nil, err
	}
	if len(offer) != len(noSecurityLayer) || offer[0]&noSecurityLayer[0] == 0 {
		return false, nil, errors.New("the service requires a SASL security layer")
	}
	response, err = s.context.wrap([]byte(noSecurityLayer))
	return err == nil, response, err
}

func (s *clientSession) checkReply(token []byte) error {
	var reply messages.APRep
	if message, ok := unframeToken(replyPrefix, token); !ok || reply.Unmarshal(message) != nil {
		return errMalformed
	}
	var part messages.EncAPRepPart
	plain, err := crypto.DecryptEncPart(reply.EncPart, s.sessionKey, keyusage.AP_REP_ENCPART)
	if err != nil || part.Unmarshal(plain) != nil || part.CTime.Unix() != s.auth.CTime.Unix() || part.Cusec != s.auth.Cusec {
		return errors.New("the service has not proved that it has the key of its principal")
	}
	s.accepted()
	s.context = &securityContext{key: s.sessionKey, sequence: uint64(s.auth.SeqNumber)}
	if part.Subkey.KeyType != 0 {
		s.context.key, s.context.flags = part.Subkey, acceptorSubkey
	}
	return nil
}
