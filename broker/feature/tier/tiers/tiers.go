// Package tiers defines the requests about tiered storage and backups. Any broker answers them, for the whole cluster. Times are
// milliseconds since the Unix epoch, and 0 means unknown.
package tiers

// Query is that of the requests for a Status and for a Topic. Only the second has a name.
type Query struct {
	// Probe makes each broker write, read, list and delete an object before it answers for a Status.
	Probe bool `json:"probe,omitempty"`
}

// Status describes the store and the backups.
type Status struct {
	URL string `json:"url,omitempty"` // empty if the broker has no store
	// Directory has all of this cluster's objects. It is empty until the cluster has reached the store.
	Directory string `json:"directory,omitempty"`
	Key       string `json:"key,omitempty"` // the ID of the key for new objects; empty without encryption
	// Bytes and Objects count the records of existing topics, whether they are tiered or only backed up.
	Bytes   int64 `json:"bytes"`
	Objects int64 `json:"objects"`
	// The partitions that are still being loaded after a restore, those that then still use the objects of the backup, and those
	// that have objects of an older key.
	Restoring int `json:"restoring,omitempty"`
	Borrowing int `json:"borrowing,omitempty"`
	Rekeying  int `json:"rekeying,omitempty"`
	// NeedsOthers means that this cluster still has a pin in the directory of another, for restored topics or for their backups.
	NeedsOthers bool `json:"needs_others,omitempty"`
	// DeletedTopics counts those whose objects are not gone yet.
	DeletedTopics int `json:"deleted_topics,omitempty"`

	Backups     []Backup  `json:"backups,omitempty"` // oldest first
	Pending     *Progress `json:"pending,omitempty"`
	Late        bool      `json:"late,omitempty"` // continuous backups are not being completed
	IntervalMs  int64     `json:"interval_ms"`    // backup.interval.ms
	RetentionMs int64     `json:"retention_ms"`
	Nodes       []Node    `json:"nodes,omitempty"` // the active brokers
}

// Backup is a complete backup.
type Backup struct {
	Directory string `json:"directory"` // of its cluster: the cluster's ID, a dot and a random text
	Number    int64  `json:"number"`
	CreatedMs int64  `json:"created_ms"`
	// RecoveryMs is the recovery point: the backup has every record that was committed before.
	RecoveryMs int64  `json:"recovery_ms"`
	Key        string `json:"key,omitempty"`
}

// Progress describes the backup that is being made.
type Progress struct {
	Number     int64  `json:"number"`
	BeganMs    int64  `json:"began_ms"`
	Partitions int    `json:"partitions"`
	Done       int    `json:"done"`
	Problem    string `json:"problem,omitempty"` // it is retried
}

// Node describes one broker's use of the store.
type Node struct {
	ID      int32  `json:"id"`
	Problem string `json:"problem,omitempty"`  // why it cannot write to the store, or has not answered
	NoStore bool   `json:"no_store,omitempty"` // the cluster has a store, but this broker's config names none
	// Of the tiered partitions that it leads: the bytes that wait for their upload, the longest such wait, and how many fail.
	LagBytes int64 `json:"lag_bytes"`
	LagMs    int64 `json:"lag_ms"`
	Failing  int   `json:"failing,omitempty"`
	// AwaitLost counts the partitions whose restore waits for a missing or corrupt object; see SkipLost.
	AwaitLost int `json:"await_lost,omitempty"`
	// Uncopied describes an object that cannot be read, and so keeps its old key or the directory of its backup.
	Uncopied string `json:"uncopied,omitempty"`
	// Totals since the broker has started.
	Requests   int64 `json:"requests"`
	Failures   int64 `json:"failures"`
	Unreadable int64 `json:"unreadable,omitempty"` // loads that have met a missing or corrupt object
	// Keys has the IDs of its keys, in the order of its key file. KeyFileExposed means that every user of its machine can read that.
	Keys           []string `json:"keys,omitempty"`
	KeyFileExposed bool     `json:"key_file_exposed,omitempty"`
}

// Topic describes where the records of a topic are.
type Topic struct {
	Tiered     bool        `json:"tiered,omitempty"` // by its config, or because the store still serves records
	Partitions []Partition `json:"partitions"`       // without those whose leaders have not answered
}

// Partition is a partition as its leader sees it. The store serves [LogStart, TieredEnd), and the log has [LocalStart, LogEnd).
type Partition struct {
	Index       int32  `json:"index"`
	LogStart    int64  `json:"log_start"`
	LocalStart  int64  `json:"local_start"`
	TieredEnd   int64  `json:"tiered_end"`
	LogEnd      int64  `json:"log_end"`
	LocalBytes  int64  `json:"local_bytes"`
	RemoteBytes int64  `json:"remote_bytes"` // also of a partition that is only backed up
	LagBytes    int64  `json:"lag_bytes"`    // an estimate
	LagMs       int64  `json:"lag_ms"`
	Problem     string `json:"problem,omitempty"`
}

// Verb is what a Command does.
type Verb string

// The verbs, with the fields of Command that each uses.
const (
	Begin    Verb = "begin"     // Full; follow the backup in the Status
	List     Verb = "list"      // the backups of all clusters in the store
	Verify   Verb = "verify"    // Selection, Topic, Exclude, Deep, Cursor
	Restore  Verb = "restore"   // Selection, Topic, As, Exclude, Replicas, Configs, DryRun
	SkipLost Verb = "skip-lost" // lets the restores in progress leave out the records of missing or corrupt objects
	Delete   Verb = "delete"    // Number, or all backups of this cluster and the pending one if that is 0
	Claim    Verb = "claim"     // makes this cluster the owner of its directory, although the store says that it is not, and checks its objects
)

// Selection chooses the newest backup that fits.
type Selection struct {
	// Cluster is a cluster's ID or directory. By default it is this cluster if that has backups, and else the only one that does. The
	// restore of a whole cluster into an empty one prefers another.
	Cluster string `json:"cluster,omitempty"`
	Number  int64  `json:"number,omitempty"`
	UntilMs int64  `json:"until_ms,omitempty"` // the backup was complete by then
}

// Command acts on backups. The answer is an Outcome, and takes up to CommandTimeoutMs.
type Command struct {
	Verb Verb `json:"verb"`
	Selection
	Topic    string            `json:"topic,omitempty"`    // empty: the whole cluster
	As       string            `json:"as,omitempty"`       // the new name; empty: the old one
	Exclude  []string          `json:"exclude,omitempty"`  // patterns of topics, as path.Match takes them
	Replicas int16             `json:"replicas,omitempty"` // 0: as before
	Configs  map[string]string `json:"configs,omitempty"`  // further overrides of the restored topics, other than internal ones
	DryRun   bool              `json:"dry_run,omitempty"`
	Deep     bool              `json:"deep,omitempty"` // read all records, and not only the end of each object
	Full     bool              `json:"full,omitempty"` // upload all records again, except tiered ones
	Cursor   Cursor            `json:"cursor,omitzero"`
}

// Cursor is where a verification goes on.
type Cursor struct {
	Partition int   `json:"partition"` // counts the manifests of all partitions
	Offset    int64 `json:"offset"`
}

// CommandTimeoutMs bounds the time that a broker spends on a Command.
const CommandTimeoutMs = 60_000

// Outcome is the answer to a Command that has succeeded.
type Outcome struct {
	// Begun is the number of the pending backup. With Joined an earlier command has begun it, so it may lack the newest records.
	Begun  int64 `json:"begun,omitempty"`
	Joined bool  `json:"joined,omitempty"`
	// Backups are those that were listed or deleted, or the one that was verified or restored.
	Backups  []Backup `json:"backups,omitempty"`
	Warnings []string `json:"warnings,omitempty"`

	// Of Verify. Unless Next is nil, repeat the command with that Cursor and with the Directory and Number of the backup.
	Next     *Cursor  `json:"next,omitempty"`
	Objects  int64    `json:"objects,omitempty"`
	Bytes    int64    `json:"bytes,omitempty"`
	Problems []string `json:"problems,omitempty"`

	// Of Restore. The partitions have no leaders until their local records are loaded; see Status.Restoring.
	Topics []RestoredTopic `json:"topics,omitempty"`
	Users  int             `json:"users,omitempty"`
	ACLs   int             `json:"acls,omitempty"`
}

// RestoredTopic is a topic or a view in an Outcome.
type RestoredTopic struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	Offsets    int64  `json:"offsets"`
	Bytes      int64  `json:"bytes"`
	Tiered     bool   `json:"tiered,omitempty"` // its records stay in the store
}
