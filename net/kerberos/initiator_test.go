//go:build external

package kerberos

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/net/kerberos/kdctest"
)

// logIn runs both ends of a login at host.
func logIn(t *testing.T, i *Initiator, a *Acceptor, host string) (user string, err error) {
	session, message, err := i.Authenticate(t.Context(), host+":9092")
	for x := a.Start(); err == nil; {
		if message, user, err = x.Step(message); err != nil || user != "" {
			break
		}
		_, message, err = session.Challenge(message)
	}
	return user, err
}

// endPause lets the next login ask the KDC at once.
func endPause(i *Initiator, host string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.hosts[host].fetched = time.Time{}
}

func awaitFetch(i *Initiator, host string) {
	i.mu.Lock()
	done := i.hosts[host].fetching
	i.mu.Unlock()
	if done != nil {
		<-done
	}
}

func TestLoginsWithTheTicketsOfARealKDC(t *testing.T) {
	kdc := kdctest.New(t)
	check := func(t *testing.T, errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	check(t, kdc.Add("alice", "kafka/localhost"))
	identity := func(name string) Identity { return Identity{name, kdc.Keytab(name), kdc.ConfigFile, quiet} }
	service := func(host string) *Acceptor {
		return must(NewAcceptor(AcceptorOptions{Identity: identity("kafka/" + host), Rules: Rules{{text: defaultRule}}}))
	}
	alice := func() *Initiator {
		return must(NewInitiator(InitiatorOptions{Identity: identity("alice"), Service: "kafka"}))
	}
	wantAlice := func(t *testing.T, i *Initiator, a *Acceptor, host string) {
		t.Helper()
		if user, err := logIn(t, i, a, host); user != "alice" {
			t.Fatalf("got %q and %v", user, err)
		}
	}

	for _, name := range kdctest.EncryptionTypes {
		t.Run(name, func(t *testing.T) {
			o := InitiatorOptions{Identity: identity("alice"), Service: "kafka"}
			o.ConfigFile = write(t, kdc.ConfigFile+name, "include "+kdc.ConfigFile+"\n[libdefaults]\npermitted_enctypes="+name)
			check(t, kdc.Admin("addprinc", "-randkey", "kafka/"+name), kdc.Admin("ktadd", "-k", kdc.Keytab("kafka/"+name), "-e", name, "kafka/"+name),
				kdc.Admin("setstr", "kafka/"+name, "session_enctypes", name))
			wantAlice(t, must(NewInitiator(o)), service(name), name)
		})
	}
	t.Run("the ticket cache of kinit", func(t *testing.T) {
		o := InitiatorOptions{Identity: Identity{ConfigFile: kdc.ConfigFile}, TicketCache: must(kdc.Kinit("alice")), Service: "kafka"}
		wantAlice(t, must(NewInitiator(o)), service("localhost"), "LocalHost")
	})
	t.Run("an address stands for its name", func(t *testing.T) { wantAlice(t, alice(), service("localhost"), "127.0.0.1") })
	t.Run("a service that the KDC does not know is named", func(t *testing.T) {
		i := alice()
		i.o.Service = "hbase"
		if _, err := logIn(t, i, service("localhost"), "localhost"); err == nil || !strings.Contains(err.Error(), "hbase/localhost@"+kdctest.Realm) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("a recorded reply does not prove the service", func(t *testing.T) {
		i := alice()
		_, token, err := i.Authenticate(t.Context(), "localhost:1")
		reply, _, stepErr := service("localhost").Start().Step(token)
		second, _, secondErr := i.Authenticate(t.Context(), "localhost:1")
		check(t, err, stepErr, secondErr)
		if _, _, err := second.Challenge(reply); err == nil {
			t.Error("it is accepted")
		}
	})
	t.Run("both ends get new keys without a restart", func(t *testing.T) {
		i, a := alice(), service("localhost")
		wantAlice(t, i, a, "localhost")
		for _, name := range []string{"alice", "kafka/localhost"} {
			check(t, os.Remove(kdc.Keytab(name)), kdc.Admin("ktadd", "-k", kdc.Keytab(name), name))
		}
		if _, err := logIn(t, i, a, "localhost"); err == nil {
			t.Fatal("a ticket for the removed key is accepted")
		}
		endPause(i, "localhost")
		_, _ = logIn(t, i, a, "localhost") // asks for a new ticket
		awaitFetch(i, "localhost")
		wantAlice(t, i, a, "localhost")
	})
	t.Run("an outage of the KDC stops only those without a ticket", func(t *testing.T) {
		i, a := alice(), service("localhost")
		wantAlice(t, i, a, "localhost")
		kdc.Stop()
		i.hosts["localhost"].renewAt = time.Time{}
		endPause(i, "localhost")
		wantAlice(t, i, a, "localhost")
		awaitFetch(i, "localhost")
		wantAlice(t, i, a, "localhost")
		// A node fences a broker whose port refuses connections.
		if _, err := logIn(t, alice(), a, "localhost"); err == nil || !strings.Contains(err.Error(), "no KDC") || errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("got %v", err)
		}
	})
}
