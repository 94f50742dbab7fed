package hostile

import (
	"bytes"
	"context"
	"encoding/asn1"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/kerberos"
	"millrace/net/kerberos/kdctest"
	"millrace/tools/test/rig"
)

// largestToken is just below the size that a node refuses unread.
const largestToken = 127 << 10

// realm is a KDC and the listener that accepts its tickets. The nodes share a principal and have no TLS, which makes a
// login without mutual authentication the costliest: the node and the voters write it to disk.
type realm struct {
	kdc            *kdctest.KDC
	addrs          []string
	mutual, oneWay map[string]*kerberos.Initiator // by user
}

func (c *cluster) addKerberos(dir string) error {
	const service = "kafka/127.0.0.1"
	dir, err := filepath.Abs(filepath.Join(dir, "kdc"))
	if err = errors.Join(err, os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	kdc, err := kdctest.Start(dir)
	if err != nil {
		return err
	}
	r := &realm{kdc: kdc, mutual: map[string]*kerberos.Initiator{}, oneWay: map[string]*kerberos.Initiator{}}
	c.realm = r
	addrs, err := c.AddListener("KERBEROS")
	if err = errors.Join(err, kdc.Add(service, tenant, nobody, quiet)); err != nil {
		return err
	}
	r.addrs = strings.Split(addrs, ",")
	c.Set("listener.name.kerberos.sasl.enabled.mechanisms=GSSAPI", "listener.name.kerberos.gssapi.sasl.jaas.config="+kdc.JAAS(service),
		"sasl.kerberos.krb5.conf="+kdc.ConfigFile)
	for _, user := range []string{tenant, nobody, quiet} {
		o := kerberos.InitiatorOptions{Identity: kerberos.Identity{Principal: user, Keytab: kdc.Keytab(user), ConfigFile: kdc.ConfigFile}, Service: "kafka"}
		if r.mutual[user], err = kerberos.NewInitiator(o); err != nil {
			return err
		}
		o.OneWay = true
		if r.oneWay[user], err = kerberos.NewInitiator(o); err != nil {
			return err
		}
	}
	return nil
}

// begin returns a connection on which the node expects the first token.
func (r *realm) begin(ctx context.Context, from net.IP, node int) (net.Conn, error) {
	conn, err := dial(ctx, from, r.addrs[node])
	if err != nil {
		return nil, err
	}
	return conn, rig.RoundTrip(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: kerberos.Mechanism}, &kmsg.SASLHandshakeResponse{Version: 1})
}

func sendToken(conn net.Conn, token []byte) (challenge []byte, err error) {
	var resp kmsg.SASLAuthenticateResponse
	err = rig.RoundTrip(conn, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}, &resp)
	return resp.SASLAuthBytes, errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
}

// logIn completes a login, and closes the connection.
func (r *realm) logIn(ctx context.Context, from net.IP, node int, m *kerberos.Initiator) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := r.begin(ctx, from, node)
	if err != nil {
		return err
	}
	session, token, err := m.Authenticate(ctx, r.addrs[node])
	for last := false; err == nil; {
		token, err = sendToken(conn, token)
		if err != nil || last {
			break
		}
		last, token, err = session.Challenge(token)
	}
	return err
}

// firstToken returns a valid token, or nil if there is no ticket.
func (r *realm) firstToken(ctx context.Context, user string) []byte {
	_, token, _ := r.oneWay[user].Authenticate(ctx, r.addrs[0])
	return token
}

// kerberosAttacks returns the attacks on logins with GSSAPI.
func kerberosAttacks(c *cluster) []attack {
	r := c.realm
	if r == nil {
		return nil
	}
	const prefix = "Kerberos: "
	tokens := func(name string, token func(ctx context.Context, user string) []byte) attack {
		return repeating(prefix+name, maxSends, func(ctx context.Context, _ *cluster, node int, user string) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			if conn, err := r.begin(ctx, hostileHost, node); err == nil {
				_, _ = sendToken(conn, token(ctx, user))
			}
		})
	}
	fixed := func(name string, token []byte) attack {
		return tokens(name, func(context.Context, string) []byte { return token })
	}
	flood := func(name string, as map[string]*kerberos.Initiator) attack {
		a := repeating(prefix+name, maxSends, func(ctx context.Context, _ *cluster, _ int, user string) {
			_ = r.logIn(ctx, hostileHost, 0, as[user]) // all at one node, to fill its replay cache
		})
		a.rounds = 120
		return a
	}
	stalled := func(name string, input func(ctx context.Context, user string) []byte) attack {
		return idling(prefix+name, func(ctx context.Context, _ *cluster, node int, user string) (net.Conn, error) {
			conn, err := r.begin(ctx, hostileHost, node)
			if err == nil {
				_, err = conn.Write(input(ctx, user))
			}
			return conn, err
		})
	}
	framed := func(token []byte) []byte { return frameOf(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}, 0) }
	largest := forgedToken(1, largestToken)
	unfinishedFrame := framed(largest)[:largestToken]
	return []attack{
		fixed("the largest ticket", largest),
		fixed("a name of the most components", forgedToken(largestToken/2, 40)),
		fixed("a token beyond the bound", forgedToken(1, 3*largestToken)),
		tokens("damaged tokens", func(ctx context.Context, user string) []byte { return damage(r.firstToken(ctx, user)) }),
		stalled("stalled before the first token", func(context.Context, string) []byte { return nil }),
		stalled("stalled in the largest token", func(context.Context, string) []byte { return unfinishedFrame }),
		stalled("stalled after a valid token", func(ctx context.Context, user string) []byte { return framed(r.firstToken(ctx, user)) }),
		flood("valid logins with mutual authentication", r.mutual),
		flood("valid logins without mutual authentication", r.oneWay),
	}
}

func damage(token []byte) []byte {
	for i := 0; i < 3 && len(token) > 0; i++ {
		token[rand.IntN(len(token))] = []byte{0, 0x80, 0x84, 0xff}[rand.IntN(4)]
	}
	return token
}

// forgedToken returns a well-formed AP-REQ that no key decrypts.
func forgedToken(nameComponents, ticketBytes int) []byte {
	element := func(class, tag int, compound bool, content ...[]byte) []byte {
		b, _ := asn1.Marshal(asn1.RawValue{Class: class, Tag: tag, IsCompound: compound, Bytes: slices.Concat(content...)}) // never fails
		return b
	}
	primitive := func(tag int, content ...byte) []byte { return element(asn1.ClassUniversal, tag, false, content) }
	number := func(n byte) []byte { return primitive(asn1.TagInteger, n) }
	sequence := func(fields ...[]byte) []byte {
		for i := range fields {
			fields[i] = element(asn1.ClassContextSpecific, i, true, fields[i])
		}
		return element(asn1.ClassUniversal, asn1.TagSequence, true, fields...)
	}
	encrypted := func(size int) []byte { // with AES-256, and the version of a key that was exported once
		return sequence(number(18), number(2), primitive(asn1.TagOctetString, make([]byte, size)...))
	}
	name := element(asn1.ClassUniversal, asn1.TagSequence, true, bytes.Repeat(primitive(asn1.TagGeneralString), nameComponents))
	ticket := element(asn1.ClassApplication, 1, true,
		sequence(number(5), primitive(asn1.TagGeneralString, []byte(kdctest.Realm)...), sequence(number(1), name), encrypted(ticketBytes)))
	request := element(asn1.ClassApplication, 14, true, sequence(number(5), number(14), primitive(asn1.TagBitString, 0, 0, 0, 0, 0), ticket, encrypted(40)))
	return element(asn1.ClassApplication, 0, true, []byte("\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01\x00"), request)
}
