package environment

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"millrace/broker/base/config"
)

const (
	bitnamiPassword = "bitnami"
	bitnamiCertsDir = bitnamiConfigDir + "/certs/"
	initialUsersKey = "sasl.scram.initial.credentials"
)

// account is a user with a password.
type account struct {
	user, password string
	isDefault      bool // no variable has set the password
}

// isBitnami reports whether the set-up was written for Bitnami's image, whose defaults then apply. Any KAFKA_CFG_*
// variable would not do, because files for the other images often have some that were copied.
func (r *resolver) isBitnami() bool {
	has := func(name string) bool { return r.vars[name] != "" }
	return r.mountedFile == "" && !has("KAFKA_PROCESS_ROLES") &&
		slices.ContainsFunc([]string{"KAFKA_CFG_LISTENERS", "KAFKA_CFG_PROCESS_ROLES", "KAFKA_CFG_ZOOKEEPER_CONNECT"}, has)
}

// setInitialControllers makes the voters of a dynamic quorum, which are given as ID@HOST:PORT:DIRECTORY, found the cluster.
func (r *resolver) setInitialControllers() error {
	const name = "KAFKA_INITIAL_CONTROLLERS"
	var voters []string
	for _, entry := range config.ListItems(r.vars[name]) {
		voters = append(voters, entry[:max(strings.LastIndexByte(entry, ':'), 0)])
	}
	isOwn := func(voter string) bool { return strings.HasPrefix(voter, r.get("node.id")+"@") }
	if r.get(votersKey) == "" && slices.ContainsFunc(voters, isOwn) {
		r.used[name], r.Properties[votersKey] = true, strings.Join(voters, ",")
	}
	return nil
}

func (r *resolver) setBitnamiMechanisms() error {
	if !r.isBitnami() {
		return nil
	}
	for _, l := range r.saslListeners() {
		r.setDefault(mechanismsKey, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512")
		if l.isController {
			r.setDefault(l.prefix()+mechanismsKey, r.nodeMechanism(l))
		}
	}
	return nil
}

// setBitnamiUsers gives the users of Bitnami's variables to the mechanisms that have no sasl.jaas.config, and makes them
// the initial SCRAM users.
func (r *resolver) setBitnamiUsers() error {
	listeners := r.saslListeners()
	if len(listeners) == 0 {
		return nil
	}
	// The image's well-known users are not added to a set-up that has its users elsewhere.
	useDefaults := r.isBitnami() && !slices.ContainsFunc(slices.Collect(maps.Keys(r.Properties)), func(key string) bool {
		return strings.HasSuffix(key, jaasKey) || key == initialUsersKey
	})
	scramUsers := map[string]string{} // by mechanism and user, as the beginning of an entry of initialUsersKey
	for _, l := range listeners {
		for _, mechanism := range r.mechanisms(l) {
			if moduleOf[mechanism] != plainModule && moduleOf[mechanism] != scramModule {
				continue
			}
			accounts, node, err := r.bitnamiAccounts(l, mechanism, useDefaults)
			if err != nil {
				return err
			}
			module := config.LoginModule{Class: moduleOf[mechanism], Options: map[string]string{}}
			if node.user != "" {
				module.Options["username"], module.Options["password"] = node.user, node.password
				accounts = append(accounts, node)
			}
			for _, a := range accounts {
				entry := mechanism + `=[name="` + a.user + `"`
				switch _, known := scramUsers[entry]; {
				case module.Class == plainModule:
					module.Options["user_"+a.user] = a.password
				case a.isDefault: // it would stay stored after the operator has set a password
				case strings.Contains(a.user+a.password, `"`):
					return errors.New("the names and passwords of SCRAM users in KAFKA_*_USERS and KAFKA_*_PASSWORDS must not contain double quotes")
				case known && scramUsers[entry] != a.password:
					return errTwoPasswords(a.user)
				default:
					scramUsers[entry] = a.password
				}
			}
			if len(accounts) > 0 && module.Class == plainModule && r.get(jaasKeyOf(l, mechanism)) != "" {
				r.warn("the PLAIN users of a listener come from its JAAS config, and not from Bitnami's variables", "listener", l.name)
			}
			if len(module.Options) > 0 {
				r.setDefault(jaasKeyOf(l, mechanism), module.String())
			}
		}
	}
	var entries []string
	for _, entry := range slices.Sorted(maps.Keys(scramUsers)) {
		entries = append(entries, entry+`,password="`+scramUsers[entry]+`"]`)
	}
	r.setDefault(initialUsersKey, strings.Join(entries, ";"))
	return nil
}

// bitnamiAccounts returns the clients that may log in at l, and the account with which nodes do so with mechanism.
func (r *resolver) bitnamiAccounts(l listener, mechanism string, useDefaults bool) (clients []account, node account, err error) {
	prefix, defaultUser := "KAFKA_CONTROLLER_", "controller_user"
	if !l.isController {
		prefix, defaultUser = "KAFKA_INTER_BROKER_", "user"
		clients, err = r.bitnamiClients(useDefaults)
	}
	if err != nil || mechanism != r.nodeMechanism(l) || r.vars[prefix+"PASSWORD"] == "" && !useDefaults {
		return clients, node, err
	}
	node = account{user: cmp.Or(r.take(prefix+"USER"), defaultUser), isDefault: r.vars[prefix+"PASSWORD"] == ""}
	// Clients and nodes have the same user by default. The image's password must not replace one that was set.
	if i := slices.IndexFunc(clients, func(a account) bool { return a.user == node.user && !a.isDefault }); i >= 0 {
		if password := r.take(prefix + "PASSWORD"); password != "" && password != clients[i].password {
			return nil, node, errTwoPasswords(node.user)
		}
		return clients, clients[i], nil
	}
	node.password = r.password(useDefaults, prefix+"PASSWORD")
	return clients, node, nil
}

func errTwoPasswords(user string) error {
	return fmt.Errorf("the variables give the user %s two passwords; give the nodes users of their own with KAFKA_INTER_BROKER_USER and KAFKA_CONTROLLER_USER", user)
}

func (r *resolver) bitnamiClients(useDefaults bool) (clients []account, err error) {
	split := func(s string) []string {
		return strings.FieldsFunc(s, func(c rune) bool { return strings.ContainsRune(",; ", c) })
	}
	text := r.password(useDefaults, "KAFKA_CLIENT_PASSWORDS", "KAFKA_BROKER_PASSWORD")
	users, passwords := split(cmp.Or(r.take("KAFKA_CLIENT_USERS"), r.take("KAFKA_BROKER_USER"))), split(text)
	if len(users) == 1 && len(passwords) > 1 {
		passwords = []string{text}
	}
	if len(users) == 0 && len(passwords) > 0 {
		users = []string{"user"}
	}
	if len(users) != len(passwords) {
		return nil, fmt.Errorf("KAFKA_CLIENT_USERS has %d entries, but KAFKA_CLIENT_PASSWORDS has %d; give each user a password", len(users), len(passwords))
	}
	for i := range users {
		clients = append(clients, account{users[i], passwords[i], r.vars["KAFKA_CLIENT_PASSWORDS"]+r.vars["KAFKA_BROKER_PASSWORD"] == ""})
	}
	return clients, nil
}

// password returns the first of the variables that is set, or else the image's default if useDefault is set.
func (r *resolver) password(useDefault bool, variables ...string) string {
	for _, name := range variables {
		if r.vars[name] != "" {
			return r.take(name)
		}
	}
	if !useDefault {
		return ""
	}
	if !r.used[variables[0]] {
		r.warn("a user has the PUBLICLY KNOWN default password of Bitnami's image, which works only with PLAIN; set the variable", "variable", variables[0])
	}
	r.used[variables[0]] = true
	return bitnamiPassword
}

// setClientAuth sets ssl.client.auth with a prefix from a variable. It fails if another source has a different value.
func (r *resolver) setClientAuth(prefix, variable string) error {
	key, value := prefix+"ssl.client.auth", r.take(variable)
	r.setDefault(key, value)
	if value != "" && !strings.EqualFold(r.get(key), strings.TrimSpace(value)) {
		return fmt.Errorf("%s is %s, but %s is %q; remove one of them", variable, value, key, r.get(key))
	}
	return nil
}

// setBitnamiTLS sets the stores from their fixed names, and the client authentication, which is required by default.
func (r *resolver) setBitnamiTLS() error {
	listeners := slices.DeleteFunc(r.listeners(), func(l listener) bool { return !l.protocol.UsesTLS() })
	if len(listeners) == 0 {
		return nil
	}
	for _, l := range listeners {
		if err := r.setClientAuth(l.prefix(), "KAFKA_TLS_"+l.name+"_CLIENT_AUTH"); err != nil {
			return err
		}
	}
	for _, name := range r.names() {
		listener, ok := strings.CutSuffix(strings.TrimPrefix(name, "KAFKA_TLS_"), "_CLIENT_AUTH")
		if ok && strings.HasPrefix(name, "KAFKA_TLS_") && !slices.Contains(listenerNames(r.Properties), strings.ToLower(listener)) {
			return fmt.Errorf("%s names the listener %s, which does not exist; correct or remove it", name, listener)
		}
	}
	if err := r.setClientAuth("", "KAFKA_TLS_CLIENT_AUTH"); err != nil {
		return err
	}
	if !r.isBitnami() && r.vars["KAFKA_TLS_TYPE"] == "" && r.vars["KAFKA_CERTIFICATE_PASSWORD"] == "" {
		return nil
	}
	if slices.ContainsFunc(listeners, func(l listener) bool { return l.protocol == config.SSL }) {
		r.setDefault("ssl.client.auth", "required") // without a prefix, it does not apply to SASL_SSL
	}
	password := r.take("KAFKA_CERTIFICATE_PASSWORD")
	r.setDefault("ssl.key.password", password)
	extension := strings.ToLower(cmp.Or(r.take("KAFKA_TLS_TYPE"), "JKS"))
	switch extension {
	case "jks":
		r.setDefault("ssl.keystore.password", password)
		r.setDefault("ssl.truststore.password", password)
	case "pem":
	default:
		return errors.New("KAFKA_TLS_TYPE must be JKS or PEM")
	}
	keystore := r.locate(bitnamiCertsDir + "kafka.keystore." + extension)
	if r.get("ssl.keystore.location") == "" && r.get("ssl.keystore.key") == "" && r.exists(keystore) {
		r.Properties["ssl.keystore.location"] = keystore
		if extension == "pem" {
			r.setDefault("ssl.keystore.key.location", r.locate(bitnamiCertsDir+"kafka.keystore.key"))
		}
	}
	truststore := r.take("KAFKA_TLS_TRUSTSTORE_FILE")
	if usual := r.locate(bitnamiCertsDir + "kafka.truststore." + extension); truststore == "" && r.exists(usual) {
		truststore = usual
	}
	if r.get("ssl.truststore.certificates") == "" {
		r.setDefault("ssl.truststore.location", truststore)
	}
	for _, l := range listeners {
		if r.getOn(l, "ssl.keystore.location") == "" && r.getOn(l, "ssl.keystore.key") == "" && !l.isController {
			return fmt.Errorf("listener %s uses TLS, but has no key store; mount it at %s, or set KAFKA_CFG_SSL_KEYSTORE_LOCATION", l.name, keystore)
		}
	}
	return nil
}
