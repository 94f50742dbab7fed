package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/security/clientlogin"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// diagnose explains why the first request to a broker failed. A broker answers most mistakes by closing the connection,
// so diagnose connects again to find out what the listener wants. It sends no credentials.
func (s *session) diagnose(broker string, err error) error {
	if explained := s.connection.explainRefusal(broker, err); explained != nil {
		return explained
	}
	if !isUnreachable(err) {
		ctx, cancel := context.WithTimeout(s.ctx, min(connectTimeout, s.timeout))
		defer cancel()
		if mismatch := s.connection.findMismatch(ctx, broker); mismatch != nil {
			return mismatch
		}
	}
	if isClosedConnection(err) {
		return fmt.Errorf("the server at %s closed the connection, probably at a connection limit or because it is still starting; "+
			"its log says which", broker)
	}
	if s.connection.actsAsNode() {
		return fmt.Errorf("cannot reach this machine's node at %s (%s); see its log, or `systemctl status millrace`",
			broker, display.NetworkCause(err))
	}
	return fmt.Errorf("cannot reach a broker at %s (%s); start one, or name another with --brokers or %s",
		strings.Join(s.brokers, ","), display.NetworkCause(err), brokersVariable)
}

// isUnreachable reports whether an error means that no server has answered.
func isUnreachable(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// explainRefusal returns nil unless the error itself says what is wrong with a certificate or a login.
func (c connection) explainRefusal(broker string, err error) error {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("the certificate of %s is from an unknown authority; give that authority's certificate with --tls-ca FILE", broker)
	}
	if host, ok := errors.AsType[x509.HostnameError](err); ok {
		if len(host.Certificate.DNSNames)+len(host.Certificate.IPAddresses) == 0 {
			return fmt.Errorf("the certificate of %s has no subject alternative name, and its CN %q does not count for that address; issue one that names the host", broker, host.Certificate.Subject.CommonName)
		}
		return fmt.Errorf("the broker at %s has a certificate for another host (%w); use one of its names in --brokers", broker, host)
	}
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("the certificate of %s is not valid (%w); renew it, or check this machine's clock", broker, invalid.Err)
	}
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" && strings.Contains(alert.Error(), "certificate") {
		return fmt.Errorf("the broker at %s needs a client certificate that it trusts (%w); give one with --tls-cert FILE", broker, alert.Err)
	}
	if ticket, ok := errors.AsType[ticketError](err); ok {
		return ticket
	}
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("read the token: %w", file)
	}
	switch {
	case !errors.Is(err, kerr.SaslAuthenticationFailed):
		return nil
	case c.login.Mechanism == clientlogin.GSSAPI:
		return fmt.Errorf("the broker at %s refused the Kerberos ticket; see the reason in the broker's log", broker)
	case c.login.Mechanism == clientlogin.OAuthBearer:
		return fmt.Errorf("the broker at %s refused the token in %s; get a new one, or see the reason in the broker's log", broker, c.login.TokenFile)
	}
	return fmt.Errorf("the broker at %s refused the %s login of %s; check the name and the password", broker, c.login.Mechanism, c.login.User)
}

// findMismatch returns nil if the listener uses the connection's protocol and mechanism, or does not answer.
func (c connection) findMismatch(ctx context.Context, broker string) error {
	transport, err := c.transport()
	if err != nil {
		return err
	}
	offered, err := offeredMechanisms(ctx, broker, transport)
	switch {
	case err != nil && c.tls == nil:
		if speaksTLS(ctx, broker) {
			return fmt.Errorf("the broker at %s needs TLS; give --profile, --tls-ca FILE or --tls", broker)
		}
	case err != nil:
		if _, plaintextErr := offeredMechanisms(ctx, broker, nil); plaintextErr == nil {
			return fmt.Errorf("the broker at %s does not use TLS; use the port of a TLS listener, or leave out the TLS flags and the profile", broker)
		}
		return c.explainRefusal(broker, err)
	case len(offered) == 0 && c.login.Mechanism != "":
		return fmt.Errorf("the broker at %s takes no login; use the port of a SASL listener, or leave out the login", broker)
	case slices.Equal(offered, []string{clientlogin.GSSAPI}) && c.login.Mechanism == "":
		return fmt.Errorf("the broker at %s needs a Kerberos login; give --profile, or run kinit and give --mechanism %s", broker, clientlogin.GSSAPI)
	case len(offered) > 0 && c.login.Mechanism == "":
		return fmt.Errorf("the broker at %s needs a login with %s; give --profile, --user NAME or --token-file FILE", broker, strings.Join(offered, " or "))
	case len(offered) > 0 && !slices.Contains(offered, c.login.Mechanism):
		return fmt.Errorf("the broker at %s does not offer %s; use --mechanism with %s", broker, c.login.Mechanism, strings.Join(offered, " or "))
	}
	return nil
}

func offeredMechanisms(ctx context.Context, broker string, transport []kgo.Opt) ([]string, error) {
	client, err := probeClient(ctx, broker, transport)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return admin.Mechanisms(ctx, admin.Seed(client))
}

// speaksTLS reports whether a server presents any certificate.
func speaksTLS(ctx context.Context, broker string) bool {
	conn, err := new(tls.Dialer).DialContext(ctx, "tcp", broker)
	if err == nil {
		conn.Close()
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return err == nil || untrusted
}
