package matrix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"millrace/tools/test/rig/logins"
)

const (
	// toolUser is the user that the tools create, and toolUserTopic the topic that they let it use.
	toolUser, toolUserTopic = "alice", "alice-orders"
	toolPassword            = "tool-secret"
)

// securityScripts runs Apache Kafka's tools for users, quotas, ACLs and delegation tokens on a SCRAM listener.
type securityScripts struct {
	m     *matrix
	tools *toolRunner
	// admin and user are the arguments that log in as a super user and as toolUser.
	admin, user string
}

// securityTools runs the scripts in order. Each one builds on those before it.
func (m *matrix) securityTools(ctx context.Context) (err error) {
	if m.security != "scram" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, adminLimit)
	defer cancel()
	s := securityScripts{m: m}
	if s.admin, err = s.loginArgs(logins.Admin, toolPassword, ""); err != nil {
		return err
	}
	if s.user, err = s.loginArgs(toolUser, toolPassword, ""); err != nil {
		return err
	}
	if err := m.createTopics(ctx, 1, toolUserTopic); err != nil {
		return err
	}
	if s.tools, err = startToolRunner(ctx, m.options.clients); err != nil {
		return err
	}
	defer s.tools.stop()
	m.report.cell("kafka-configs, users", "create, describe, log in", s.createUsers())
	m.report.cell("kafka-configs, quotas", "users, client IDs, both, defaults, addresses", s.quotas())
	m.report.cell("kafka-acls", "add, list, deny, remove", s.acls())
	m.report.cell("kafka-delegation-tokens", "create, describe, log in, renew, expire", s.tokens())
	m.report.cell("kafka-configs, deleted user", "delete, log in", s.deleteUser())
	return nil
}

// loginArgs writes a client config and returns the arguments that name it. jaasOptions is added to the JAAS config.
func (s securityScripts) loginArgs(user, password, jaasOptions string) (string, error) {
	l := *s.m.login
	l.User, l.Password = user, password
	var text []byte
	for key, value := range javaProperties(l) {
		text = fmt.Appendf(text, "%s=%s\n", key, strings.Replace(value, ";", jaasOptions+";", 1))
	}
	path := filepath.Join(s.m.dir, "login-"+user+".properties")
	return " --command-config " + path, os.WriteFile(path, text, 0o600)
}

func (s securityScripts) check(tool string, steps ...toolStep) error {
	return s.tools.check(tool, s.m.login.Brokers, steps)
}

// The results of listing toolUserTopic.
var (
	topicListed  = toolStep{output: "^" + toolUserTopic + "$"}
	topicHidden  = toolStep{output: "^$"}
	loginRefused = toolStep{output: "SaslAuthenticationException", status: 1}
)

// listTopic checks what a login gets to see of toolUserTopic.
func (s securityScripts) listTopic(login string, want toolStep) error {
	want.args, want.eventually = "--list --topic "+toolUserTopic+login, true
	return s.check("kafka-topics", want)
}

func (s securityScripts) createUsers() error {
	const add, entity = "--alter --add-config ", " --entity-type users --entity-name "
	const credential = "SCRAM-SHA-512=[password=" + toolPassword + "]"
	return errors.Join(
		s.tools.check("kafka-configs", s.m.brokers, []toolStep{{args: add + credential + entity + logins.Admin, output: "^Completed updating"}}),
		s.check("kafka-configs",
			toolStep{args: add + credential + entity + toolUser + s.admin, output: "^Completed updating", eventually: true},
			toolStep{args: add + "SCRAM-SHA-256=[iterations=8192,password=other]" + entity + toolUser + s.admin, output: "^Completed updating", eventually: true},
			toolStep{args: "--describe" + entity + toolUser + s.admin, eventually: true,
				output: "^SCRAM credential configs for user-principal 'alice' are ((SCRAM-SHA-256=iterations=8192|SCRAM-SHA-512=iterations=4096)(, |$)){2}"},
			toolStep{args: "--describe --entity-type users" + s.admin, output: "user-principal 'admin' are SCRAM-SHA-512=iterations=4096", eventually: true},
			toolStep{args: add + credential + entity + "eve" + s.user, output: "ClusterAuthorizationException", status: 1, eventually: true}),
		s.listTopic(s.user, topicHidden))
}

func (s securityScripts) quotas() error {
	quota := func(entity, key, value, described string) []toolStep {
		entity = " " + entity + s.admin
		return []toolStep{
			{args: "--alter --add-config " + key + "=" + value + entity, output: "^Completed updating"},
			{args: "--describe" + entity, output: "Quota configs for " + described + " are " + key + "=" + value + `(\.0)?\b`, eventually: true},
			{args: "--alter --delete-config " + key + entity, output: "^Completed updating", eventually: true},
			{args: "--describe" + entity, without: key, eventually: true},
		}
	}
	return s.check("kafka-configs", slices.Concat(
		quota("--user alice", "producer_byte_rate", "1048576", "user-principal 'alice'"),
		quota("--client billing", "consumer_byte_rate", "2097152", "client-id 'billing'"),
		quota("--user alice --client billing", "request_percentage", "50", "user-principal 'alice', client-id 'billing'"),
		quota("--user-defaults", "controller_mutation_rate", "100", "the default user-principal"),
		quota("--ip 192.0.2.1", "connection_creation_rate", "10", "ip '192.0.2.1'"),
	)...)
}

func (s securityScripts) acls() error {
	const consumer = " --allow-principal User:alice --consumer --topic alice- --group alice- --resource-pattern-type prefixed"
	const deny = " --deny-principal User:alice --deny-host 127.0.0.1 --operation Describe --topic " + toolUserTopic
	list := "--list --resource-pattern-type match --topic " + toolUserTopic + s.admin
	return errors.Join(
		s.check("kafka-acls",
			toolStep{args: "--add" + consumer + s.user, output: "ClusterAuthorizationException", status: 1},
			toolStep{args: "--add" + consumer + s.admin, output: "Adding ACLs for resource"},
			toolStep{args: list, eventually: true,
				output: "name=alice-, patternType=PREFIXED[^`]*`:[^`]*principal=User:alice, host=\\*, operation=READ, permissionType=ALLOW"},
			toolStep{args: "--list --principal User:alice" + s.admin, output: "resourceType=GROUP, name=alice-", without: "User:client", eventually: true}),
		s.listTopic(s.user, topicListed),
		s.check("kafka-acls", toolStep{args: "--add" + deny + s.admin, output: "Adding ACLs for resource"}),
		s.listTopic(s.user, topicHidden),
		s.check("kafka-acls",
			toolStep{args: "--remove --force" + deny + s.admin},
			toolStep{args: list, output: "User:alice", without: "DENY", eventually: true}),
		s.listTopic(s.user, topicListed))
}

// tokenLine matches the ID, HMAC, owner and requester in the table that kafka-delegation-tokens prints.
var tokenLine = regexp.MustCompile(`(?m)^(\S+) +(\S+) +User:alice +User:alice `)

func (s securityScripts) tokens() error {
	const tool, create = "kafka-delegation-tokens", "--create --max-life-time-period -1 --renewer-principal User:admin"
	if err := s.check(tool, toolStep{args: create + s.user, output: `User:alice User:alice \[User:admin\]`}); err != nil {
		return err
	}
	found := tokenLine.FindStringSubmatch(s.tools.lastOutput)
	if found == nil {
		return fmt.Errorf("no token in\n%s", s.tools.lastOutput)
	}
	id, hmac := found[1], found[2]
	token, err := s.loginArgs(id, hmac, ` tokenauth="true"`)
	if err != nil {
		return err
	}
	return errors.Join(
		s.check(tool, toolStep{args: "--describe --owner-principal User:alice" + s.user, output: "Total number of tokens : 1 .* " + regexp.QuoteMeta(id+" "+hmac), eventually: true}),
		s.listTopic(token, topicListed), // the token has its owner's rights
		s.check(tool,
			toolStep{args: create + token, output: "UnsupportedByAuthenticationException", status: 1, eventually: true},
			toolStep{args: "--renew --renew-time-period 3600000 --hmac " + hmac + s.admin, output: "Completed renew operation"},
			toolStep{args: "--expire --expiry-time-period -1 --hmac " + hmac + s.user, output: "Completed expire operation"},
			toolStep{args: "--describe --owner-principal User:alice" + s.user, output: "Total number of tokens : 0", eventually: true}),
		s.listTopic(token, loginRefused))
}

func (s securityScripts) deleteUser() error {
	return errors.Join(
		s.check("kafka-configs",
			toolStep{args: "--alter --delete-config SCRAM-SHA-512 --user alice" + s.admin, output: "^Completed updating"},
			toolStep{args: "--describe --user alice" + s.admin, output: " are SCRAM-SHA-256=iterations=8192$", eventually: true}),
		s.listTopic(s.user, loginRefused))
}
