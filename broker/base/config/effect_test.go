package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// results returns all that other packages get from a configuration, or "" if it is invalid.
func results(static, topicOverrides, groupOverrides map[string]string) string {
	b := &Broker{static: static}
	if _, err := b.fill(); err != nil {
		return ""
	}
	topic, err := b.ResolveTopic(topicOverrides)
	if err != nil {
		return ""
	}
	l := b.OnListener("PLAINTEXT")
	sasl, saslErr := b.SASL("PLAINTEXT")
	oauth, oauthErr := l.oauth()
	text, err := json.Marshal([]any{b, topic, b.ResolveGroup(groupOverrides), sasl.Mechanisms, sasl.MaxSession})
	if err != nil {
		panic(err)
	}
	return string(text) + fmt.Sprint(saslErr, oauth, oauthErr, l.TLS(), b.SettingsForController(), b.OIDC(),
		b.DelegationTokens(), b.MaxLoginBytes(), b.FailedLoginDelay(), b.LogsJSON(), b.ClusterID(), b.HasInitialUsers(),
		b.HTTPUsesTLS(), b.HTTPServesAPI(), b.HTTPServesConsole(), b.HTTPHosts(), b.HTTPPublicURL(), b.HTTPTrustedProxies(),
		b.ControllerListenerNames(), b.ProtocolOf("X"))
}

// otherValues returns values that o allows.
func otherValues(o *Option) []string {
	values := strings.Fields(`true false 2000000 1000 7 0.25 x json direct ring zstd async compact LogAppendTime required PEM PLAIN range
		classic disabled earliest read_committed key id delay a=1 * 127.0.0.1:1 127.0.0.1 https://x User:x AAAAAAAAAAAAAAAAAAAABw
		PLAINTEXT://x:1 PLAINTEXT:PLAINTEXT,X:SSL ` + StandardAuthorizer)
	if n, isNumber := parsedOrText(o, o.Default).(int64); isNumber {
		values = append([]string{Format(n + 1), Format(n - 1)}, values...)
	}
	return slices.DeleteFunc(append(values, ""), func(v string) bool { return v == o.Default || parsedOrText(o, v) == nil })
}

func TestAConfigHasAnEffectUnlessItIsDescribedAsHavingNone(t *testing.T) {
	// These need a whole setup around them, and the tests of their subjects show their effects.
	testedElsewhere := strings.Fields(`broker.id process.roles controller.quorum.voters inter.broker.listener.name node.security.migration
		security.inter.broker.protocol config.providers sasl.jaas.config sasl.mechanism.inter.broker.protocol
		sasl.mechanism.controller.protocol
		sasl.server.callback.handler.class sasl.oauthbearer.allow.unverified.issuer sasl.oauthbearer.allow.unverified.audience`)
	testedElsewhere = append(testedElsewhere, kerberosServiceKey, kerberosRulesKey, krb5ConfKey, oidcIssuerKey,
		BalanceRequested, DrainingBrokers, MaintenanceBrokers, FollowerThrottledRate,
		"ssl.keystore.type", "ssl.truststore.type", // a store of each allowed type is recognized by its content
		"streams.assignor.name") // any other value is refused
	for _, o := range core.Group.Options {
		testedElsewhere = append(testedElsewhere, o.Min, o.Max)
	}
	for scope, rows := range [][]*Option{core.Broker.Options, core.Topic.Options, core.Group.Options} {
		for _, o := range rows {
			if slices.Contains(testedElsewhere, o.Name) || o.Unused && o.Unlisted && o.Null { // the rows of kafkaTable
				continue
			}
			layers := []map[string]string{{
				jwksKey:                            "file:///k",
				"sasl.oauthbearer.expected.issuer": "i", "sasl.oauthbearer.expected.audience": "a",
			}, {}, {}}
			before, values := results(layers[0], layers[1], layers[2]), otherValues(o)
			if o.Unused {
				values = values[:min(len(values), 1)]
			}
			hasEffect := slices.ContainsFunc(values, func(v string) bool {
				layers[scope][o.Name] = v
				after := results(layers[0], layers[1], layers[2])
				return after != "" && after != before
			})
			if hasEffect == strings.HasPrefix(entry(o, "", false, nil).Doc, "No effect") {
				t.Errorf("%s has an effect: %v, but is marked as unused: %v", o.Name, hasEffect, o.Unused)
			}
		}
	}
}
