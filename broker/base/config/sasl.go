package config

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/net/kerberos"
	"millrace/net/sasl"
	"millrace/net/tlsconf"
)

const (
	mechanismsKey   = "sasl.enabled.mechanisms"
	jwksKey         = "sasl.oauthbearer.jwks.endpoint.url"
	initialUsersKey = "sasl.scram.initial.credentials"
)

// SASLListeners returns the names of the node's own listeners that use SASL.
func (b *Broker) SASLListeners() []string {
	var names []string
	for _, l := range b.Listeners {
		names = append(names, l.Name)
	}
	if b.Cluster.ControllerListenerName != "" {
		names = append(names, b.Cluster.ControllerListenerName)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !b.ProtocolOf(name).UsesSASL() })
}

// IsOnlyForNodes reports whether a listener is the controller listener, or one of several listeners and that at which other nodes log in.
func (b *Broker) IsOnlyForNodes(listener string) bool {
	if listener == b.Cluster.InterBrokerListener && len(b.Listeners) > 1 {
		_, err := b.NodeLogin(listener, false)
		return err == nil
	}
	return listener == b.Cluster.ControllerListenerName
}

// SASL returns the options of a listener's authenticator, without a credential store.
func (b *Broker) SASL(listener string) (o sasl.Options, err error) {
	l := b.OnListener(listener)
	o = sasl.Options{Passwords: map[string]string{}, MaxSession: map[string]time.Duration{}}
	for _, mechanism := range l.List(mechanismsKey) {
		if !slices.Contains(sasl.Supported, mechanism) {
			return o, Refusal(fmt.Sprintf("listener %s uses SASL, but Millrace does not support the mechanism %s: set %s to some of %s",
				listener, mechanism, l.Key(mechanismsKey), strings.Join(sasl.Supported, ",")))
		}
		m := l.WithMechanism(mechanism)
		o.Mechanisms = append(o.Mechanisms, mechanism)
		o.MaxSession[mechanism] = saturatedMs(m.Int("connections.max.reauth.ms"))
		switch mechanism {
		case sasl.Plain:
			for key, password := range m.jaas() {
				if user, ok := strings.CutPrefix(key, "user_"); ok {
					o.Passwords[user] = password
				}
			}
		case sasl.GSSAPI:
			if o.Kerberos, err = m.kerberosAcceptor(); err != nil {
				return o, err
			}
		case sasl.OAuthBearer:
			if o.OAuth, err = m.oauth(); err != nil {
				return o, Refusal(fmt.Sprintf("listener %s uses OAUTHBEARER, but %v", listener, err))
			}
		}
	}
	if len(o.Mechanisms) == 0 {
		return o, Refusal(fmt.Sprintf("listener %s uses SASL, but %s is empty", listener, l.Key(mechanismsKey)))
	}
	return o, nil
}

// saturatedMs converts milliseconds, and gives a century for more than that.
func saturatedMs(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), math.MaxInt64/3/int64(time.Millisecond))) * time.Millisecond
}

// acceptsUnsignedTokens reports whether anybody may log in with OAUTHBEARER as any user. Kafka allows that whenever no
// validator is named. An omission must not open a listener, so here the config has to ask for it, or the node has to be
// one for development that admits everybody in any case.
func (l ListenerConfigs) acceptsUnsignedTokens() bool {
	if validator := l.String("sasl.server.callback.handler.class"); validator != "" || l.String(jwksKey) != "" {
		return validator == unsignedValidator
	}
	return !l.hasJAASOption(strimziOptions) && (l.hasJAASOption("unsecured") || l.b.isOpenBeside(l.name))
}

// strimziOptions is the prefix of the JAAS options of Strimzi's validator, beside which an unsecured option is only a filler.
const strimziOptions = "oauth."

func (l ListenerConfigs) hasJAASOption(prefix string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(l.jaas())), func(option string) bool { return strings.HasPrefix(option, prefix) })
}

// isOpenBeside reports whether a listener is advertised only to this machine, and whoever reaches its address has all
// rights on a PLAINTEXT port.
func (b *Broker) isOpenBeside(listener string) bool {
	l := b.listener(listener)
	if l == nil || !isLoopback(l.AdvertisedHost) || b.Authorization.Enabled {
		return false
	}
	return slices.ContainsFunc(b.Listeners, func(other Listener) bool {
		return !other.Protocol.UsesSASL() && !other.Protocol.UsesTLS() && (isUnspecified(other.Host) || other.Host == l.Host)
	})
}

func (l ListenerConfigs) oauth() (*sasl.OAuthOptions, error) {
	const prefix = "sasl.oauthbearer."
	o := &sasl.OAuthOptions{
		KeysURL: l.String(jwksKey), KeysRefresh: saturatedMs(l.Int(prefix + "jwks.endpoint.refresh.ms")),
		KeysTLS:  tlsconf.FromProperties(func(key string) (string, bool) { v, ok := l.jaas()[key]; return v, ok }),
		Unsigned: l.acceptsUnsignedTokens(),
		Issuer:   l.String(prefix + "expected.issuer"), Audiences: l.List(prefix + "expected.audience"),
		SubjectClaim: l.String(prefix + "sub.claim.name"), RolesClaim: l.String(prefix + "roles.claim.name"),
		ClockSkew: time.Duration(l.Int(prefix+"clock.skew.seconds")) * time.Second,
	}
	switch {
	case o.Unsigned:
		jaas := l.jaas()
		if jaas["unsecuredValidatorRequiredScope"] != "" {
			return nil, Refusal("Millrace does not support unsecuredValidatorRequiredScope")
		}
		o.Issuer, o.Audiences = "", nil // as in Kafka; they prove nothing without a signature
		skewMs, _ := strconv.ParseInt(jaas["unsecuredValidatorAllowableClockSkewMs"], 10, 64)
		o.SubjectClaim, o.ClockSkew = cmp.Or(jaas["unsecuredValidatorPrincipalClaimName"], o.SubjectClaim), saturatedMs(skewMs)
	case o.KeysURL == "" && l.hasJAASOption(strimziOptions):
		return nil, Refusal("the oauth.* options of Strimzi's validator have no effect; set " + jwksKey + ", " + prefix + "expected.issuer and " + prefix + "expected.audience")
	case o.KeysURL == "":
		return nil, Refusal(jwksKey + " is not set. Kafka would accept unsigned tokens; for that, set sasl.server.callback.handler.class to " + unsignedValidator)
	case o.Issuer == "" && !l.Bool(prefix+"allow.unverified.issuer"):
		return nil, Refusal(prefix + "expected.issuer is not set; set it to the tokens' issuer, or set " + prefix + "allow.unverified.issuer=true")
	case len(o.Audiences) == 0 && !l.Bool(prefix+"allow.unverified.audience"):
		return nil, Refusal(prefix + "expected.audience is not set; set it to the tokens' audience, or set " + prefix + "allow.unverified.audience=true")
	}
	return o, nil
}

// NodeLogin is how a node logs in at other nodes.
type NodeLogin struct {
	Mechanism, User, Password string
	Kerberos                  *kerberos.InitiatorOptions // takes the place of User and Password for GSSAPI
}

// NodeLogin returns the login for the inter-broker listener, or for the controller listener.
func (b *Broker) NodeLogin(listener string, controller bool) (NodeLogin, error) {
	key := nodeMechanismKey(controller)
	l := b.OnListener(listener)
	mechanism := l.String(key)
	if mechanism == sasl.GSSAPI {
		return b.kerberosNodeLogin(listener, l.Key(key))
	}
	if mechanism != sasl.Plain && mechanism != sasl.ScramSHA256 && mechanism != sasl.ScramSHA512 {
		return NodeLogin{}, &InvalidError{l.Key(key), mechanism, "nodes log in at listener " + listener + " with PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or GSSAPI"}
	}
	l = l.WithMechanism(mechanism)
	options := l.jaas()
	if options["username"] == "" || options["password"] == "" {
		return NodeLogin{}, Refusal(l.prefixes[0] + jaasKey + " needs the options username and password, with which this node logs in at other nodes")
	}
	return NodeLogin{Mechanism: mechanism, User: options["username"], Password: options["password"]}, nil
}

// NoUsersMessage is the warning about a listener at which nobody can log in.
const NoUsersMessage = "a SASL listener has NO USERS: add them as user_NAME options to its sasl.jaas.config or to the section KafkaServer " +
	"of the JAAS file in KAFKA_OPTS, or create SCRAM users, for example with " + initialUsersKey

// NeedsStoredUsers reports whether only the SCRAM users in the metadata can log in at a SASL listener.
func (b *Broker) NeedsStoredUsers(listener string) bool {
	o, err := b.SASL(listener)
	hasOtherSource := func(mechanism string) bool { return mechanism != sasl.Plain && !strings.HasPrefix(mechanism, "SCRAM-") }
	return err == nil && len(o.Passwords) == 0 && !b.HasInitialUsers() && !slices.ContainsFunc(o.Mechanisms, hasOtherSource)
}

func nodeMechanismKey(controller bool) string {
	if controller {
		return "sasl.mechanism.controller.protocol"
	}
	return "sasl.mechanism.inter.broker.protocol"
}

// IsAloneWithOAuth reports whether the node is a broker and the only voter, and nodes are to log in at the listener with
// OAUTHBEARER. Nodes cannot do that, but no other node starts with this setting, so the login is never needed.
func (b *Broker) IsAloneWithOAuth(listener string, controller bool) bool {
	c := &b.Cluster
	return c.IsBroker && c.IsController && len(c.Voters) == 1 && b.OnListener(listener).String(nodeMechanismKey(controller)) == sasl.OAuthBearer
}

// HasInitialUsers reports whether sasl.scram.initial.credentials is set.
func (b *Broker) HasInitialUsers() bool { return b.str(initialUsersKey) != "" }

// InitialUsers returns the users of sasl.scram.initial.credentials. Each one that has a password takes milliseconds.
func (b *Broker) InitialUsers() []sasl.User {
	users, _ := sasl.ParseUsers(b.str(initialUsersKey)) // checked by Load
	return users
}

// MaxLoginBytes returns sasl.server.max.receive.size.
func (b *Broker) MaxLoginBytes() int { return int(b.num("sasl.server.max.receive.size")) }

// FailedLoginDelay returns connection.failed.authentication.delay.ms.
func (b *Broker) FailedLoginDelay() time.Duration {
	return saturatedMs(b.num("connection.failed.authentication.delay.ms"))
}

// DelegationTokens holds the delegation.token.* configs.
type DelegationTokens struct {
	SecretKey                            string // empty if tokens are disabled
	MaxLifetime, Validity, CheckInterval time.Duration
}

// DelegationTokens returns the delegation.token.* configs.
func (b *Broker) DelegationTokens() DelegationTokens {
	const prefix = "delegation.token."
	return DelegationTokens{
		SecretKey: b.str(prefix + "secret.key"), MaxLifetime: saturatedMs(b.num(prefix + "max.lifetime.ms")),
		Validity: saturatedMs(b.num(prefix + "expiry.time.ms")), CheckInterval: saturatedMs(b.num(prefix + "expiry.check.interval.ms")),
	}
}

// checkSASL checks the static SASL configs against the listeners.
func (b *Broker) checkSASL() (warnings []Warning, err error) {
	if _, err := sasl.ParseUsers(b.str(initialUsersKey)); err != nil {
		return nil, Refusal("Invalid value for configuration " + initialUsersKey + ": " + err.Error())
	}
	listeners := b.SASLListeners()
	for _, name := range listeners {
		o, err := b.SASL(name)
		switch {
		case err != nil:
			return nil, err
		case slices.Equal(o.Mechanisms, []string{sasl.Plain}) && b.NeedsStoredUsers(name):
			warnings = append(warnings, warn("a PLAIN listener has no user_NAME option in sasl.jaas.config or a JAAS file, so only SCRAM users can log in", "listener", name))
		case o.OAuth == nil:
		case o.OAuth.Unsigned:
			warnings = append(warnings, warn("listener accepts UNSIGNED OAUTH TOKENS: any client can log in as any user", "listener", name))
		case strings.HasPrefix(o.OAuth.KeysURL, "http:"):
			warnings = append(warnings, warn("the OAuth keys are read without TLS: whoever can alter that traffic can log in as any user", "listener", name))
		}
		warnings = append(warnings, b.kerberosWarnings(name, o.Kerberos)...)
	}
	dialsWithSASL := slices.ContainsFunc(b.ControllerListenerNames(), func(name string) bool { return b.ProtocolOf(name).UsesSASL() })
	if len(listeners) > 0 || dialsWithSASL || !b.Cluster.IsBroker {
		return warnings, nil
	}
	for _, key := range slices.Sorted(maps.Keys(b.static)) {
		switch value := strings.TrimSpace(b.static[key]); {
		case value == "":
		case strings.HasSuffix(key, jaasKey) && !b.isForAbsentListener(key):
			return nil, Refusal(key + " is set, but no listener uses SASL: give one the security protocol SASL_SSL or SASL_PLAINTEXT, or remove this config")
		case key == mechanismsKey && value != "GSSAPI": // images and templates write it whether or not a listener needs it
			warnings = append(warnings, warn("ignoring a SASL config, because no listener has the protocol SASL_SSL or SASL_PLAINTEXT", "key", key))
		}
	}
	return warnings, nil
}

// isForAbsentListener reports whether key has the prefix of a listener that the node does not have.
func (b *Broker) isForAbsentListener(key string) bool {
	rest, prefixed := strings.CutPrefix(key, listenerPrefix)
	name, _, _ := strings.Cut(strings.ToUpper(rest), ".")
	return prefixed && !slices.Contains(b.ControllerListenerNames(), name) && b.listener(name) == nil
}
