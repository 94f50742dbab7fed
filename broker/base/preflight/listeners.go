package preflight

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"millrace/broker/base/config"
	"millrace/net/sasl"
	"millrace/net/tlsconf"
)

// Listeners has a node's config, and what its start has loaded for each listener: nil where it has loaded nothing.
type Listeners struct {
	Config        *config.Broker
	TLS           func(listener string) *tlsconf.Context
	Authenticator func(listener string) *sasl.Authenticator
	HTTPPorts     []HTTPPort
}

// HTTPPort is a further address with the security of the HTTP server. Key is the config that sets it.
type HTTPPort struct{ Key, Address, Description string }

// Check tries the node's addresses. If the log dirs are in use, their broker is expected to have the ports.
func (ls Listeners) Check(r *Report, dirsInUse bool) {
	cfg := ls.Config
	check := func(key, name, address, details string) {
		switch err := CanListen(address); {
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
	for _, p := range ls.HTTPPorts {
		check(p.Key, config.HTTPListener, p.Address, ", for "+p.Description)
	}
}

// isSecuredAsConfigured reports whether a listener's stores and mechanisms were loaded, as far as it has any.
func (ls Listeners) isSecuredAsConfigured(listener string) bool {
	protocol := ls.Config.ProtocolOf(listener)
	usesTLS := protocol.UsesTLS() || listener == config.HTTPListener && ls.Config.HTTPUsesTLS()
	return usesTLS == (ls.TLS(listener) != nil) && protocol.UsesSASL() == (ls.Authenticator(listener) != nil)
}

func (ls Listeners) describeSecurity(listener string) (text string) {
	if ls.Config.ProtocolOf(listener).UsesSASL() {
		text = ", mechanisms " + strings.Join(ls.Config.OnListener(listener).List("sasl.enabled.mechanisms"), " ")
	}
	if c := ls.TLS(listener); c != nil && c.Certificate() != nil {
		text += fmt.Sprintf(", certificate %s valid until %s, trusted certificates: %d",
			c.Certificate().Subject, c.Certificate().NotAfter.Format(time.DateOnly), len(c.Authorities()))
	}
	return text
}
