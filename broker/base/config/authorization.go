package config

import (
	"slices"
	"strconv"
	"strings"
)

// StandardAuthorizer is the value of authorizer.class.name that turns authorization on.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

var authorizationTable = []Option{
	{Name: "authorizer.class.name", Type: String, Default: "", Bounds: standardAuthorizer,
		Doc: "Set to " + StandardAuthorizer + " to enforce ACLs. If it is empty, every client may do everything."},
	{Name: "super.users", Type: String, Null: true, Unlisted: true, Bounds: principalList,
		Doc: "The principals to which no ACL applies, separated by semicolons, such as User:admin;User:CN=node1."},
	{Name: "allow.everyone.if.no.acl.found", Type: Boolean, Default: "false", Unlisted: true,
		Doc: "Whether every client may use a resource that no ACL's pattern matches."},
	{Name: "audit.log.file", Type: String, Default: "",
		Doc: "The file to which the node appends its audit events. Millrace only."},
	{Name: "audit.log.topic.enable", Type: Boolean, Default: "false",
		Doc: "Whether the broker writes its audit events to the topic __audit_log. Millrace only."},
	{Name: "audit.log.topic.retention.ms", Type: Long, Default: "7776000000", Bounds: unlimitedOrPositive,
		Doc: "The retention.ms with which __audit_log is created. Millrace only."},
}

// Authorization holds the configs of the authorizer.
type Authorization struct {
	Enabled      bool
	SuperUsers   []string // also set without an authorizer
	AllowIfNoACL bool
}

// Audit holds the configs of the audit log.
type Audit struct {
	File             string
	Topic            bool
	TopicRetentionMs int64
}

func standardAuthorizer(o *Option, v any) error {
	if v != "" && v != StandardAuthorizer {
		return refuse(o, v, "Millrace cannot load Java classes. Its only authorizer is "+StandardAuthorizer)
	}
	return nil
}

func principalList(o *Option, v any) error {
	for _, p := range splitItems(v.(string), ";") {
		if kind, _, ok := strings.Cut(p, ":"); !ok || kind == "Role" {
			return refuse(o, v, "each super user must have the form User:NAME, and semicolons separate them")
		}
	}
	return nil
}

func (b *Broker) fillAuthorization() error {
	b.Authorization = Authorization{
		Enabled:      b.str("authorizer.class.name") != "",
		SuperUsers:   splitItems(b.str("super.users"), ";"),
		AllowIfNoACL: b.boolean("allow.everyone.if.no.acl.found"),
	}
	b.Audit = Audit{b.str("audit.log.file"), b.boolean("audit.log.topic.enable"), b.num("audit.log.topic.retention.ms")}
	if b.Audit.File != "" && b.Audit.Topic {
		return b.Invalid("audit.log.file", "the audit log goes either to a file or to the topic; unset audit.log.topic.enable")
	}
	return nil
}

// HasAnonymousVoters reports whether the node has an authorizer, and is one of several controllers that are anonymous to each
// other and no super users. An ACL cannot admit them, because it is read from the quorum's log.
func (b *Broker) HasAnonymousVoters() bool {
	c, a := &b.Cluster, &b.Authorization
	return a.Enabled && c.ControllerListener != "" && max(len(c.Voters), len(c.Join)) > 1 &&
		!b.CanAuthenticate(c.ControllerListenerName) && !slices.Contains(a.SuperUsers, anonymousUser)
}

const anonymousUser = "User:ANONYMOUS"

// checkVotersAdmitEachOther refuses an authorizer with which anonymous voters could never form a quorum.
func (b *Broker) checkVotersAdmitEachOther() error {
	if !b.HasAnonymousVoters() || b.Authorization.AllowIfNoACL {
		return nil
	}
	return Refusal("authorizer.class.name is set, but the controllers are anonymous on the listener " + b.Cluster.ControllerListenerName +
		" and would refuse each other; give that listener SASL or ssl.client.auth=required, or add User:ANONYMOUS to super.users, " +
		"which gives all rights to whoever reaches a listener without a login")
}

func (b *Broker) superUserWarnings() (warnings []Warning) {
	if b.HasAnonymousVoters() {
		warnings = append(warnings, warn("the controllers are anonymous, so no ACL keeps whoever reaches their listener from posing as a node; "+
			"give it SASL or ssl.client.auth=required", "listener", b.Cluster.ControllerListenerName))
	}
	if slices.ContainsFunc(b.Authorization.SuperUsers, func(p string) bool { return strings.Contains(strings.ReplaceAll(p, " ", ""), ",User:") }) {
		warnings = append(warnings, warn("a comma does not separate super users; use a semicolon", "key", "super.users"))
	}
	return warnings
}

// TopicOverrides returns the topic configs with which __audit_log is created, so that no broker default shortens it.
func (a Audit) TopicOverrides() map[string]string {
	return map[string]string{
		"cleanup.policy": "delete", "retention.ms": strconv.FormatInt(a.TopicRetentionMs, 10), "retention.bytes": "-1",
		"max.message.bytes": auditBatchBytes,
	}
}
