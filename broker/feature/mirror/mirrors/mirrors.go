// Package mirrors defines the requests that manage mirrors. Any broker answers them. The name in a request is that of a mirror.
// Times are milliseconds since the Unix epoch, and 0 means unknown.
//
// The package also owns the topic configs of mirrors. The client commands import it, so it must stay portable.
package mirrors

// Settings says what a mirror copies, and from where.
type Settings struct {
	Source []string `json:"source"` // HOST:PORT of some of its brokers
	// ConfigFile is the absolute path, on every broker, of a Kafka client's properties file with the TLS and SASL settings.
	ConfigFile string `json:"config_file,omitempty"`
	Topics     Filter `json:"topics,omitzero"`
	Groups     Filter `json:"groups,omitzero"`
	// ThrottleBytes is the most that all brokers together fetch in a second. 0 means no limit.
	ThrottleBytes int64 `json:"throttle_bytes,omitempty"`
	NoACLs        bool  `json:"no_acls,omitempty"`
	NoQuotas      bool  `json:"no_quotas,omitempty"`
	// SkipDeleted lets a partition go on after the source has deleted records that were not copied yet.
	SkipDeleted bool `json:"skip_deleted,omitempty"`
}

// Verb is what a Command does.
type Verb string

// The verbs, with the fields of Command that each uses.
const (
	Create   Verb = "create"   // Settings, DryRun
	Alter    Verb = "alter"    // Settings, which replace those of the mirror
	Pause    Verb = "pause"    //
	Resume   Verb = "resume"   // Topics, SkipDeleted; it also retries the stopped partitions
	Delete   Verb = "delete"   // DeleteTopics
	Promote  Verb = "promote"  // Topics, IgnoreGroups, KeepACLs, DryRun
	Failover Verb = "failover" // Topics, DryRun
	Failback Verb = "failback" // Topics, DryRun, and Source, ConfigFile and ThrottleBytes of Settings
)

// Command changes a mirror. The answer is an Outcome, and takes up to CommandTimeoutMs.
type Command struct {
	Verb         Verb     `json:"verb"`
	Settings     Settings `json:"settings,omitzero"`
	Topics       Filter   `json:"topics,omitzero"`
	DryRun       bool     `json:"dry_run,omitempty"`
	SkipDeleted  bool     `json:"skip_deleted,omitempty"`
	DeleteTopics bool     `json:"delete_topics,omitempty"` // the copies that are not promoted
	IgnoreGroups bool     `json:"ignore_groups,omitempty"` // groups may still have members on the source, or other offsets here
	KeepACLs     bool     `json:"keep_acls,omitempty"`     // those that a failback has kept although the source lacks them
}

// CommandTimeoutMs bounds the time that a broker spends on a Command.
const CommandTimeoutMs = 60_000

// Outcome is the answer to a Command that was understood.
type Outcome struct {
	// Obstacles are the reasons why the command has changed nothing. Those of Promote may pass by themselves.
	Obstacles []Note `json:"obstacles,omitempty"`
	Warnings  []Note `json:"warnings,omitempty"`
	// Topics are those that the command applies to, or would apply to.
	Topics []PlannedTopic `json:"topics,omitempty"`

	// Set by Create and Failback. Promote sets Others.Users.
	SourceClusterID  string `json:"source_cluster_id,omitempty"`
	SourceIsMillrace bool   `json:"source_is_millrace,omitempty"`
	Others           Others `json:"others,omitzero"`
}

// PlannedTopic is a topic in an Outcome.
type PlannedTopic struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	// Records counts offsets. They are those to copy for Create, those not copied for Promote and Failover, and those to cut
	// for Failback. -1 means unknown.
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes,omitempty"` // of one replica on the source, if it tells; only for Create
}

// Note is one line of a report. Message is a lower-case clause, with the remedy after a semicolon.
type Note struct {
	Topic   string `json:"topic,omitempty"`
	Message string `json:"message"`
}

// Others describes what a mirror copies besides topics.
type Others struct {
	Groups int `json:"groups,omitempty"`
	ACLs   int `json:"acls,omitempty"`
	Quotas int `json:"quotas,omitempty"`
	// OffsetsPending is set unless the last attempt has copied the offsets of all groups in all partitions.
	OffsetsPending bool `json:"offsets_pending,omitempty"`
	// Users have SCRAM credentials on the source, which cannot be copied, and none here.
	Users []string `json:"users,omitempty"`
}
