package config

import (
	"fmt"
	"strings"
	"testing"
)

func kerberosProps(options string, pairs ...string) map[string]string {
	return saslProps(append(pairs, "listener.name.sasl_plaintext.gssapi."+jaasKey, KerberosModule+" required "+options+";")...)
}

const keytabOptions = `useKeyTab=true storeKey=true keyTab="/k" principal="kafka/host@HOME"`

func TestKerberosSettingsThatCannotWorkStopTheStart(t *testing.T) {
	for want, props := range map[string]map[string]string{
		"gssapi.sasl.jaas.config to": kerberosProps("useTicketCache=true"),
		"differs from serviceName":   kerberosProps(keytabOptions+" serviceName=one", kerberosServiceKey, "two"),
		kerberosRulesKey + ": rule":  kerberosProps(keytabOptions, kerberosRulesKey, "RULE:[1:$2],DEFAULT"),
		"nobody could log in":        kerberosProps(keytabOptions, "listener.name.sasl_plaintext."+kerberosRulesKey, ""),
	} {
		if _, _, err := core.Load(props); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAKerberosLoginBetweenNodesThatCannotWorkIsRefused(t *testing.T) {
	for want, props := range map[string]map[string]string{
		"set it to PLAIN":            saslProps(mechanismsKey, "PLAIN"),
		"add it to " + mechanismsKey: kerberosProps(keytabOptions, mechanismsKey, "PLAIN"),
		"another service":            kerberosProps(keytabOptions, kerberosServiceKey, "hbase"),
	} {
		if _, err := mustLoad(t, props).NodeLogin("SASL_PLAINTEXT", false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAKerberosRuleThatIgnoresTheRealmCausesAWarning(t *testing.T) {
	_, warnings, err := core.Load(kerberosProps(keytabOptions, kerberosRulesKey, "RULE:[1:$1]/L, DEFAULT"))
	if err != nil || !strings.Contains(fmt.Sprint(warnings), "ignores the realm") {
		t.Errorf("got %v and %v", warnings, err)
	}
}

func TestAPrincipalThatClientsWillNotAskForCausesAWarning(t *testing.T) {
	for want, pairs := range map[string][]string{
		"does not name the advertised host": {"advertised.listeners", "SASL_PLAINTEXT://other:9092"},
		"service name differs":              {"advertised.listeners", "SASL_PLAINTEXT://host:9092", kerberosServiceKey, "broker"},
	} {
		_, warnings, err := core.Load(kerberosProps(keytabOptions, pairs...))
		if got := fmt.Sprint(warnings); err != nil || !strings.Contains(got, want) || strings.Count(got, "Kerberos") != 1 {
			t.Errorf("got %v and %v, want %q", warnings, err, want)
		}
	}
}
