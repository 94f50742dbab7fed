package mirrors

// Query asks for the named mirror, or for all if the name is empty. The answer is a list of Mirror, sorted by name. It leaves
// out the topics that the client may not describe.
type Query struct {
	Detail Detail `json:"detail,omitempty"`
	Topics Filter `json:"topics,omitzero"` // shortens the answer; version 1.0.0 ignores it
}

// MaxQueryFilterBytes bounds the time for matching. A broker ignores a longer Query.Topics.
const MaxQueryFilterBytes = 2 << 10

// Detail says how much an answer has. Each level includes those before it.
type Detail int

// The levels of detail.
const (
	OnlySettings   Detail = iota // from the metadata; no other broker is asked
	WithProgress                 // Progress, Counts, Others and Problems
	WithTopics                   // Topics, each with its stopped and failing partitions
	WithPartitions               // all partitions; only for one mirror
)

// State is the state of a mirror, a topic or a partition.
type State string

// The states.
const (
	Copying   State = "copying"
	Paused    State = "paused"
	Failing   State = "failing" // an error that is retried has lasted for some seconds
	Stopped   State = "stopped" // an operator must act
	Cutting   State = "cutting" // a failback is saving and removing the records that the source lacks
	Promoting State = "promoting"
	Promoted  State = "promoted"
)

// Mirror describes one mirror.
type Mirror struct {
	Name             string   `json:"name"`
	ID               string   `json:"id"`
	Settings         Settings `json:"settings"`
	State            State    `json:"state"` // Copying, Paused, Promoting or Promoted
	CreatedMs        int64    `json:"created_ms"`
	SourceClusterID  string   `json:"source_cluster_id"`
	SourceIsMillrace bool     `json:"source_is_millrace,omitempty"`
	// Upstream are the IDs of the clusters from which the source copies, directly or not.
	Upstream []string `json:"upstream,omitempty"`

	Exact Exact `json:"exact,omitzero"`

	Progress Progress      `json:"progress,omitzero"`
	Counts   map[State]int `json:"counts,omitempty"` // of partitions
	Others   Others        `json:"others,omitzero"`
	// Problems are what keeps topics, configs, offsets, ACLs or quotas from being copied. Warnings need no action before a promotion.
	Problems []Note  `json:"problems,omitempty"`
	Warnings []Note  `json:"warnings,omitempty"`
	Topics   []Topic `json:"topics,omitempty"`
}

// Exact says what the last attempt has copied without narrowing it or leaving a part out, other than by the filters.
type Exact struct {
	ACLs   bool `json:"acls,omitempty"`
	Quotas bool `json:"quotas,omitempty"`
}

// Progress says how far the copy is. Its counts are offsets, so they include markers and what compaction has removed.
type Progress struct {
	Records    int64 `json:"records"`     // that are here
	LagRecords int64 `json:"lag_records"` // that the source was last seen to have beyond those
	// LagMs is the age of the oldest change that may be missing. It grows while the source cannot be reached.
	LagMs          int64 `json:"lag_ms"`
	BytesPerSecond int64 `json:"bytes_per_second,omitempty"`
	// RemainingMs estimates the time until the lag is gone, and is -1 if the lag does not shrink. Only a Mirror has it.
	RemainingMs int64 `json:"remaining_ms,omitempty"`
}

// Add includes the progress of another part.
func (p *Progress) Add(o Progress) {
	p.Records += o.Records
	p.LagRecords += o.LagRecords
	p.LagMs = max(p.LagMs, o.LagMs)
	p.BytesPerSecond += o.BytesPerSecond
}

// Topic describes one topic of a mirror.
type Topic struct {
	Name           string   `json:"name"`
	SourceID       string   `json:"source_id,omitempty"`
	State          State    `json:"state"` // that of the partition that most needs attention
	PartitionCount int      `json:"partition_count"`
	Progress       Progress `json:"progress,omitzero"`
	PromotedMs     int64    `json:"promoted_ms,omitempty"`
	Failover       bool     `json:"failover,omitempty"` // it was promoted without checks
	// Origin identifies the promotion on the source that a failback has followed, if one has made the topic a copy.
	Origin string `json:"origin,omitempty"`
	// LeftBehind counts the offsets that the source has beyond those that were copied before the promotion.
	LeftBehind int64 `json:"left_behind,omitempty"`
	// CutTopic holds the records that a failback has removed. It exists only if there were any.
	CutTopic   string      `json:"cut_topic,omitempty"`
	Partitions []Partition `json:"partitions,omitempty"`
}

// Partition describes one partition of a mirror.
type Partition struct {
	Index     int32    `json:"index"`
	State     State    `json:"state"`
	Reason    string   `json:"reason,omitempty"` // why it is stopped or failing, and after a semicolon what to do
	Offset    int64    `json:"offset"`           // the high watermark
	SourceEnd int64    `json:"source_end"`       // -1: unknown
	Progress  Progress `json:"progress,omitzero"`
	// Skipped counts the offsets that the source deleted before they were copied.
	Skipped   int64      `json:"skipped,omitempty"`
	Promotion *Promotion `json:"promotion,omitempty"`
	Cut       *Cut       `json:"cut,omitempty"`
}

// Promotion is the point at which a partition stopped being a copy. It is stored in the metadata log, like Cut.
type Promotion struct {
	Start int64 `json:"start"` // the log start offset
	End   int64 `json:"end"`   // the offset after the last copied batch
	// LastCRC is that of the last copied batch, like Epoch.CRC.
	LastCRC uint32 `json:"last_crc,omitempty"`
	// SourceEnd is the last high watermark of the source that the leader had seen, or -1.
	SourceEnd int64 `json:"source_end"`
	// SyncedMs is the last time of which all records of the source were known to be copied.
	SyncedMs int64 `json:"synced_ms,omitempty"`
	// Epochs are the source's leader epochs of the last copied batches.
	Epochs []Epoch `json:"epochs,omitempty"`
	// Aborted are the first of the AbortedCount transactions that were open, in the order of their offsets.
	Aborted      []Transaction `json:"aborted,omitempty"`
	AbortedCount int           `json:"aborted_count,omitempty"`
}

// Epoch is a leader epoch of the source, and the first copied offset that belongs to it.
type Epoch struct {
	Epoch int32 `json:"epoch"`
	Start int64 `json:"start"`
	// CRC is that of the batch at Start, or 0 if compaction had changed it. A source that is restored from a backup uses epochs again.
	CRC uint32 `json:"crc,omitempty"`
}

// Transaction is a transaction of the source in one partition.
type Transaction struct {
	ProducerID  int64 `json:"producer_id"`
	FirstOffset int64 `json:"first_offset"`
}

// Cut describes what a failback has removed from a partition: the offsets from Offset up to End.
type Cut struct {
	Offset int64 `json:"offset"`
	End    int64 `json:"end"`
	// Common is where the two logs part. If Offset is lower, the records between are copied again.
	Common int64 `json:"common"`
	// Saved counts the records in Topic.CutTopic. They include those of the transactions that were open at Offset.
	Saved int64 `json:"saved"`
}

// The headers of a record in a Topic.CutTopic. Their values are text.
const (
	CutPartitionHeader = "millrace-cut-partition"
	CutOffsetHeader    = "millrace-cut-offset"
	// CutTransactionHeader is "committed" or "open", and absent outside a transaction. Aborted records are not saved.
	CutTransactionHeader = "millrace-cut-transaction"
)
