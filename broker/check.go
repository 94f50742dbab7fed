package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"millrace/broker/config"
	"millrace/broker/logdirs"
	"millrace/broker/meta/oldlevel"
	"millrace/broker/preflight"
	"millrace/net/sasl"
	"millrace/net/tlsconf"
)

// Check runs the steps of Start that only read, and records the findings in r. It writes and locks nothing, and contacts
// no other node, so it is safe beside a running one.
func Check(ctx context.Context, cfg *config.Broker, r *preflight.Report) {
	b := newBroker(&Options{Config: cfg, Logger: r.Logger()})
	b.checkOnly = true
	defer b.stop()
	r.MustChange(oldlevel.CheckDirs(cfg.LogDirs))
	r.MustChange(b.member.CheckFiles(true))
	r.MustChange(b.startSecurity(ctx))
	if cfg.HTTPAddr != "" {
		_, err := b.tls.AddHTTP(b.config)
		r.MustChange(err)
	}
	r.MustChange(b.member.ReadAdmission())
	b.config = b.member.Config()
	r.MustChange(b.member.CheckAdvertisedHost(ctx))
	inUse := logdirs.Check(b.config, r)
	listeners{Config: b.config, TLS: b.tls.Of, Authenticator: b.logins.Authenticator}.Check(r, inUse)
}

// listeners has a node's config, and what its start has loaded for each listener: nil where it has loaded nothing.
type listeners struct {
	Config        *config.Broker
	TLS           func(listener string) *tlsconf.Context
	Authenticator func(listener string) *sasl.Authenticator
}

// Check tries the node's addresses. If the log dirs are in use, their broker is expected to have the ports.
func (ls listeners) Check(r *preflight.Report, dirsInUse bool) {
	cfg := ls.Config
	check := func(key, name, address, details string) {
		switch err := preflight.CanListen(address); {
		case errors.Is(err, syscall.EADDRINUSE) && (dirsInUse || key == "http.listen" && !cfg.IsSet(key) && !cfg.Cluster.Standalone()):
			r.Logger().Warn("the address is in use", "listener", name, "address", address)
		case err != nil:
			r.MustChange(fmt.Errorf("listener %s: %w; set %s to a free address of this machine", name, err, key))
			return
		}
		if ls.isSecuredAsConfigured(name) {
			r.Works("listener %s on %s%s%s", name, address, details, ls.describeSecurity(name))
		}
	}
	for _, l := range cfg.Listeners {
		check("listeners", l.Name, l.Address(), fmt.Sprintf(", advertised as %s, protocol %s", net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(int(l.AdvertisedPort))), l.Protocol))
	}
	if c := cfg.Cluster; c.ControllerListenerName != "" && c.ControllerListener != "" {
		check("listeners", c.ControllerListenerName, c.ControllerListener, ", protocol "+string(cfg.ProtocolOf(c.ControllerListenerName)))
	}
	if cfg.HTTPAddr != "" {
		check("http.listen", config.HTTPListener, cfg.HTTPAddr, "")
	}
}

// isSecuredAsConfigured reports whether a listener's stores and mechanisms were loaded, as far as it has any.
func (ls listeners) isSecuredAsConfigured(listener string) bool {
	protocol := ls.Config.ProtocolOf(listener)
	usesTLS := protocol.UsesTLS() || listener == config.HTTPListener && ls.Config.HTTPUsesTLS()
	return usesTLS == (ls.TLS(listener) != nil) && protocol.UsesSASL() == (ls.Authenticator(listener) != nil)
}

func (ls listeners) describeSecurity(listener string) (text string) {
	if ls.Config.ProtocolOf(listener).UsesSASL() {
		text = ", mechanisms " + strings.Join(ls.Config.OnListener(listener).List("sasl.enabled.mechanisms"), " ")
	}
	if c := ls.TLS(listener); c != nil && c.Certificate() != nil {
		text += fmt.Sprintf(", certificate %s valid until %s, trusted certificates: %d",
			c.Certificate().Subject, c.Certificate().NotAfter.Format(time.DateOnly), len(c.Authorities()))
	}
	return text
}

func checkAuditFile(path string) error {
	if path == "" {
		return nil
	}
	if err := preflight.CanWriteFile(path); err != nil {
		return fmt.Errorf("audit.log.file: %w; name a file that this user can write", err)
	}
	return nil
}
