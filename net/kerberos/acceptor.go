package kerberos

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// maxTokenBytes has room for the largest ticket of Active Directory, and for a delegated ticket of the same size.
const maxTokenBytes = 128 << 10

// maxKeyIDs has room for four versions of a key in all encryption types.
const maxKeyIDs = 16

// Identity says where the keys of a principal are.
type Identity struct {
	Principal  string
	Keytab     string
	ConfigFile string       // krb5.conf; "" means the one that the environment names, or the system's
	Logger     *slog.Logger // nil means slog.Default
}

// AcceptorOptions configures an Acceptor.
type AcceptorOptions struct {
	Identity
	Rules Rules
	// Replays must be the same for all acceptors of a process. nil means a cache of the acceptor's own.
	Replays *ReplayCache
	// Confirm, if not nil, can refuse a login without mutual authentication. No message of such a login depends on the
	// acceptor, so a recording of it is valid in every process that has the key. Confirm may block.
	Confirm func(ctx context.Context, a Authenticator, clockSkew time.Duration) error
}

// Acceptor checks the logins at one service principal.
type Acceptor struct {
	conf         *krb5Conf
	keytab       *keytabFile
	rules        Rules
	defaultRealm string
	replays      *ReplayCache
	confirm      func(context.Context, Authenticator, time.Duration) error
	now          func() time.Time
}

// NewAcceptor reads krb5.conf and the keytab. It fails unless the keytab has a key of the principal.
func NewAcceptor(o AcceptorOptions) (a *Acceptor, err error) {
	a = &Acceptor{rules: o.Rules, replays: cmp.Or(o.Replays, &ReplayCache{}), confirm: o.Confirm, now: time.Now}
	if a.conf, err = loadConf(o.ConfigFile); err != nil {
		return nil, err
	}
	if a.keytab, err = openKeytab(o.Keytab, o.Principal, a.conf, o.Logger); err != nil {
		return nil, err
	}
	a.defaultRealm = cmp.Or(a.conf.defaultRealm(), a.keytab.principal.realm)
	return a, nil
}

// Principal returns the full name of the service.
func (a *Acceptor) Principal() string { return a.keytab.principal.String() }

// KeyIDs returns short digests of the principal's name and of its keys. Acceptors that accept the same tickets have one in
// common. The name is not enough, because all names of an account in Active Directory have the same keys.
func (a *Acceptor) KeyIDs() []string {
	id := func(b []byte) string { return fmt.Sprintf("%.6x", digest(append([]byte("millrace key ID "), b...))) }
	ids, ks := []string{id([]byte(a.Principal()))}, a.keytab.current()
	for _, k := range ks[:min(len(ks), maxKeyIDs)] {
		ids = append(ids, id(k.KeyValue))
	}
	return ids
}

// DefaultRealm returns the realm to which the rule DEFAULT applies.
func (a *Acceptor) DefaultRealm() string { return a.defaultRealm }

// UserOf returns the user name that the rules give a principal.
func (a *Acceptor) UserOf(name string) (string, error) { return a.userOf(parsePrincipal(name)) }

func (a *Acceptor) userOf(p principal) (string, error) {
	if err := p.checkClient(); err != nil {
		return "", err
	}
	return a.rules.apply(p, a.defaultRealm)
}

type step uint8

const (
	awaitRequest step = iota
	awaitEmpty
	awaitChoice
)

// Exchange is the service's end of one login.
type Exchange struct {
	a       *Acceptor
	step    step
	context securityContext
	client  string
	user    string
	// unconfirmed is set from the first step of a login without mutual authentication until Confirm has succeeded.
	unconfirmed *Authenticator
}

// Start begins a login.
func (a *Acceptor) Start() *Exchange { return &Exchange{a: a} }

// Client returns the principal in the client's ticket, or "" if no ticket has been decrypted.
func (x *Exchange) Client() string { return x.client }

// Step answers a client's message. user is not empty if the client is now authenticated. Step must not be called again
// after that, or after an error. An error is meant for the operator.
func (x *Exchange) Step(message []byte) (challenge []byte, user string, err error) {
	defer recoverMalformed(&err)
	switch {
	case len(message) > maxTokenBytes:
		err = errors.New("the Kerberos token is too large")
	case x.unconfirmed != nil:
		err = errors.New("the login was not confirmed")
	case x.step == awaitRequest:
		challenge, err = x.accept(message)
	case x.step == awaitEmpty && len(message) > 0:
		err = errMalformed
	case x.step == awaitEmpty:
		challenge, err = x.offer()
	default:
		if err = x.checkChoice(message); err == nil {
			user = x.user
		}
	}
	return challenge, user, err
}

// Confirm must follow each successful Step, before its challenge is sent. Unlike Step, it waits instead of computing.
func (x *Exchange) Confirm(ctx context.Context) error {
	if x.unconfirmed == nil {
		return nil
	}
	err := x.a.confirm(ctx, *x.unconfirmed, x.a.conf.clockSkew)
	if err == nil {
		x.unconfirmed = nil
	}
	return err
}

// accept checks an AP-REQ as RFC 4120, section 3.2.3, describes. Like Java, it ignores the addresses in a ticket.
func (x *Exchange) accept(token []byte) (challenge []byte, err error) {
	var req messages.APReq
	if message, ok := unframeToken(requestPrefix, token); !ok || req.Unmarshal(message) != nil {
		return nil, errors.New("the first message is not a Kerberos AP-REQ")
	}
	ticket, err := x.a.decryptTicket(req.Ticket)
	if err != nil {
		return nil, err
	}
	client, now := principal{ticket.CName.NameString, ticket.CRealm}, x.a.now()
	x.client = client.String()
	if err := x.a.checkValidity(ticket, now); err != nil {
		return nil, err
	}
	auth, err := x.a.decryptAuthenticator(req.EncryptedAuthenticator, ticket)
	if err != nil {
		return nil, err
	}
	created, skew := auth.CTime.Add(time.Duration(auth.Cusec)*time.Microsecond), x.a.conf.clockSkew
	if difference := now.Sub(created).Abs(); difference > skew {
		return nil, fmt.Errorf("the client's clock differs from this node's by %v, and clockskew allows %v", difference.Round(time.Second), skew)
	}
	if x.user, err = x.a.userOf(client); err != nil {
		return nil, err
	}
	id := identify(x.client, req.EncryptedAuthenticator.Cipher, created)
	if err := x.a.replays.Add(id, now.Add(-skew)); err != nil {
		return nil, err
	}
	x.context = securityContext{key: ticket.Key, flags: sentByAcceptor, sequence: uint64(uint32(auth.SeqNumber))}
	if auth.SubKey.KeyType != 0 {
		x.context.key = auth.SubKey
	}
	if err := x.a.conf.checkPermitted(x.context.key.KeyType); err != nil {
		return nil, err
	}
	if binary.LittleEndian.Uint32(auth.Cksum.Checksum[gssFlagsAt:])&gssMutual != 0 {
		return x.reply(auth, ticket.Key)
	}
	if x.a.confirm != nil {
		x.unconfirmed = &id
	}
	return x.offer()
}

// decryptTicket uses only the keys of the acceptor's principal, although the keytab may hold those of other services.
// The service's name in a ticket is not protected, so it serves only to explain a failure.
func (a *Acceptor) decryptTicket(t messages.Ticket) (part messages.EncTicketPart, err error) {
	if err := a.conf.checkPermitted(t.EncPart.EType); err != nil {
		return part, err
	}
	plain, err := a.keytab.current().decrypt(t.EncPart, keyusage.KDC_REP_TICKET)
	switch service := (principal{t.SName.NameString, t.Realm}).String(); {
	case err != nil && !strings.EqualFold(service, a.Principal()):
		return part, fmt.Errorf("the ticket is for %.256q, but this listener is %s", service, a.Principal())
	case err != nil:
		return part, fmt.Errorf("the ticket cannot be decrypted: %w", err)
	case part.Unmarshal(plain) != nil:
		return part, errMalformed
	}
	return part, a.conf.checkPermitted(part.Key.KeyType)
}

func (a *Acceptor) checkValidity(t messages.EncTicketPart, now time.Time) error {
	start := t.StartTime
	if start.IsZero() {
		start = t.AuthTime
	}
	switch {
	case t.Flags.At(flags.Invalid) != 0 || start.Sub(now) > a.conf.clockSkew:
		return errors.New("the ticket is not valid yet")
	case now.Sub(t.EndTime) > a.conf.clockSkew:
		return fmt.Errorf("the ticket expired at %s", t.EndTime.Format(time.RFC3339))
	}
	return nil
}

func (a *Acceptor) decryptAuthenticator(message types.EncryptedData, t messages.EncTicketPart) (auth types.Authenticator, err error) {
	plain, err := crypto.DecryptEncPart(message, t.Key, keyusage.AP_REQ_AUTHENTICATOR)
	switch {
	case err != nil:
		return auth, errors.New("the authenticator was not made with the ticket's session key")
	case auth.Unmarshal(plain) != nil, auth.Cksum.CksumType != gssChecksumType, len(auth.Cksum.Checksum) < gssChecksumBytes:
		return auth, errMalformed
	case !(principal{auth.CName.NameString, auth.CRealm}).equal(principal{t.CName.NameString, t.CRealm}):
		return auth, errors.New("the authenticator names another client than the ticket")
	}
	return auth, nil
}

// reply returns an AP-REP. Its new subkey makes the rest of the login useless for a replay.
func (x *Exchange) reply(auth types.Authenticator, sessionKey types.EncryptionKey) ([]byte, error) {
	subkey := types.EncryptionKey{KeyType: sessionKey.KeyType, KeyValue: make([]byte, len(sessionKey.KeyValue))}
	rand.Read(subkey.KeyValue)
	const sequence = 1 // 0 would be left out of the message
	x.step, x.context = awaitEmpty, securityContext{key: subkey, flags: sentByAcceptor | acceptorSubkey, sequence: sequence}
	plain, err := marshal(messages.EncAPRepPart{CTime: auth.CTime, Cusec: auth.Cusec, Subkey: subkey, SequenceNumber: sequence}, asnAppTag.EncAPRepPart)
	if err != nil {
		return nil, err
	}
	encrypted, err := crypto.GetEncryptedData(plain, sessionKey, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	message, err := marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: encrypted}, asnAppTag.APREP)
	return frameToken(replyPrefix, message), err
}

func (x *Exchange) offer() ([]byte, error) {
	x.step = awaitChoice
	return x.context.wrap([]byte(noSecurityLayer))
}

// checkChoice ignores the authorization ID, as Kafka does: a client is always the principal in its ticket.
func (x *Exchange) checkChoice(token []byte) error {
	choice, err := x.context.unwrap(token)
	if err == nil && (len(choice) < len(noSecurityLayer) || choice[0] != noSecurityLayer[0]) {
		return errors.New("the client wants a SASL security layer, which Kafka's protocol does not have")
	}
	return err
}
