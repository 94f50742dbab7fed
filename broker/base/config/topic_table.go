package config

import "math"

const (
	msPerMinute = int64(60_000)
	msPerHour   = 60 * msPerMinute
	maxInt      = "2147483647"
	maxLong     = "9223372036854775807"
	maxArray    = math.MaxInt32 - 8 // the maximum length of a Java array

	minSegmentBytes = 1 << 20
)

// From returns the synonyms for broker configs that have the unit of the topic or group config.
func From(names ...string) []Synonym {
	out := make([]Synonym, len(names))
	for i, n := range names {
		out[i] = Synonym{Name: n}
	}
	return out
}

// topicTable holds the topic configs that belong to no Extension.
var topicTable = []Option{
	{Name: "cleanup.policy", Type: List, Default: "delete", Bounds: ListOf("compact", "delete"), Synonyms: From("log.cleanup.policy"),
		Doc: "What happens to old data: delete removes segments by age and size, and compact keeps the newest record of each key. Both may be listed. An empty list keeps everything."},
	{Name: "compression.type", Type: String, Default: "producer", Bounds: OneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"), Synonyms: From("compression.type"),
		Doc: "The codec with which batches are stored. The value producer keeps the codec that the producer chose."},
	{Name: "compression.gzip.level", Type: Int, Default: "-1", Bounds: MinusOneOr(1, 9), Synonyms: From("compression.gzip.level"),
		Doc: "The compression level if compression.type is gzip. -1 selects the codec's default."},
	{Name: "compression.lz4.level", Type: Int, Default: "9", Bounds: Between(1, 17), Synonyms: From("compression.lz4.level"),
		Doc: "The compression level if compression.type is lz4."},
	{Name: "compression.zstd.level", Type: Int, Default: "3", Bounds: Between(-131072, 22), Synonyms: From("compression.zstd.level"),
		Doc: "The compression level if compression.type is zstd."},
	{Name: "delete.retention.ms", Type: Long, Default: "86400000", Bounds: AtLeast(0), Synonyms: From("log.cleaner.delete.retention.ms"),
		Doc: "How long compaction keeps tombstones. A consumer that starts at the beginning must reach the end within this time to see every deletion."},
	{Name: "durability", Type: String, Default: "flush", Bounds: OneOf("flush", "replicated", "async"), Synonyms: From("log.durability"),
		NotCopied: true,
		Doc: "When a record with acks=all is acknowledged: with flush, once it is on the disk of every in-sync replica; with replicated, " +
			"once it is in their memory, or on disk if the leader is the only one; with async, once it is in the leader's memory. Millrace only."},
	{Name: "errors.deadletterqueue.group.enable", Type: Boolean, Default: "false",
		Doc: "Whether share groups may use this topic as a dead letter queue."},
	{Name: "file.delete.delay.ms", Type: Long, Default: "60000", Bounds: AtLeast(0), Synonyms: From("log.segment.delete.delay.ms"),
		Doc: "How long a deleted segment stays on disk with the suffix .deleted."},
	{Name: "flush.messages", Type: Long, Default: maxLong, Bounds: AtLeast(1), Synonyms: From("log.flush.interval.messages"),
		Doc: "With durability=async, the number of records after which an acknowledgement waits for the disk."},
	{Name: "flush.ms", Type: Long, Default: maxLong, Bounds: AtLeast(0), Synonyms: From("log.flush.interval.ms", "log.flush.scheduler.interval.ms"),
		Unused: true, Doc: "Every record is flushed without delay."},
	{Name: "follower.replication.throttled.replicas", Type: List, Default: "", Bounds: throttledReplicas, Verbatim: true,
		Doc: "The replicas that are throttled on the follower side, as partition:broker pairs or * for all."},
	{Name: "index.interval.bytes", Type: Int, Default: "4096", Bounds: AtLeast(0), Synonyms: From("log.index.interval.bytes"),
		Doc: "The number of log bytes between two entries of the offset index."},
	{Name: "leader.replication.throttled.replicas", Type: List, Default: "", Bounds: throttledReplicas, Verbatim: true,
		Doc: "The replicas that are throttled on the leader side, as partition:broker pairs or * for all."},
	{Name: "max.compaction.lag.ms", Type: Long, Default: maxLong, Bounds: AtLeast(1), Synonyms: From("log.cleaner.max.compaction.lag.ms"),
		Doc: "The maximum time that a record stays ineligible for compaction."},
	{Name: "max.decompressed.message.bytes", Type: Int, Default: "2147483639", Bounds: Between(1, maxArray), Synonyms: From("max.decompressed.message.bytes"),
		Doc: "The maximum size in bytes of one record of a compressed batch, after decompression."},
	{Name: "max.message.bytes", Type: Int, Default: "1048588", Bounds: AtLeast(0), Synonyms: From("message.max.bytes"),
		Doc: "The maximum size of a record batch, after compression if it is compressed."},
	{Name: "message.timestamp.after.max.ms", Type: Long, Default: "3600000", Bounds: AtLeast(0), Synonyms: From("log.message.timestamp.after.max.ms"),
		Doc: "How far a record's timestamp may be ahead of the broker's clock."},
	{Name: "message.timestamp.before.max.ms", Type: Long, Default: maxLong, Bounds: AtLeast(0), Synonyms: From("log.message.timestamp.before.max.ms"),
		Doc: "How far a record's timestamp may be behind the broker's clock."},
	{Name: "message.timestamp.type", Type: String, Default: "CreateTime", Bounds: OneOf("CreateTime", "LogAppendTime"), Synonyms: From("log.message.timestamp.type"),
		Doc: "Whether records keep the producer's timestamp (CreateTime) or get the broker's (LogAppendTime)."},
	{Name: "min.cleanable.dirty.ratio", Type: Double, Default: "0.5", Bounds: ratio, Synonyms: From("log.cleaner.min.cleanable.ratio"),
		Doc: "The fraction of a log that must be uncompacted before the log is compacted."},
	{Name: "min.compaction.lag.ms", Type: Long, Default: "0", Bounds: AtLeast(0), Synonyms: From("log.cleaner.min.compaction.lag.ms"),
		Doc: "The minimum time that a record stays uncompacted."},
	{Name: "min.insync.replicas", Type: Int, Default: "1", Bounds: AtLeast(1), Synonyms: From("min.insync.replicas"),
		Doc: "The number of in-sync replicas that acks=all requires, limited to the topic's replication factor."},
	{Name: "preallocate", Type: Boolean, Default: "false", Synonyms: From("log.preallocate"),
		Doc: "Whether a new segment file is allocated at its full size. Direct I/O always preallocates."},
	{Name: ReadOnlyTopic, Type: Boolean, Default: "false", Unlisted: true, NotCopied: true,
		Doc: "Whether the topic refuses new records with POLICY_VIOLATION. Open transactions can still end. Millrace only."},
	{Name: "retention.bytes", Type: Long, Default: "-1", Synonyms: From("log.retention.bytes"),
		Doc: "With cleanup.policy=delete, the size of a partition above which old segments are deleted. -1 means no limit."},
	{Name: "retention.ms", Type: Long, Default: "604800000", Bounds: AtLeast(-1),
		Synonyms: []Synonym{{Name: "log.retention.ms"}, {"log.retention.minutes", msPerMinute}, {"log.retention.hours", msPerHour}},
		Doc:      "With cleanup.policy=delete, how long records are kept. -1 means no limit."},
	{Name: "segment.bytes", Type: Int, Default: "1073741824", Bounds: AtLeast(minSegmentBytes), Synonyms: From("log.segment.bytes"),
		Doc: "The size at which the log rolls to a new segment."},
	{Name: "segment.index.bytes", Type: Int, Default: "10485760", Bounds: AtLeast(4), Synonyms: From("log.index.size.max.bytes"),
		Doc: "The maximum size of a segment's offset index."},
	{Name: "segment.jitter.ms", Type: Long, Default: "0", Bounds: AtLeast(0),
		Synonyms: []Synonym{{Name: "log.roll.jitter.ms"}, {"log.roll.jitter.hours", msPerHour}},
		Doc:      "The maximum random time subtracted from segment.ms, so that segments do not all roll at once."},
	{Name: "segment.ms", Type: Long, Default: "604800000", Bounds: AtLeast(1),
		Synonyms: []Synonym{{Name: "log.roll.ms"}, {"log.roll.hours", msPerHour}},
		Doc:      "The age at which the log rolls to a new segment even if the current one is not full."},
	{Name: "unclean.leader.election.enable", Type: Boolean, Default: "false", Synonyms: From("unclean.leader.election.enable"),
		Doc: "Whether an out-of-sync replica may become leader as a last resort, which can lose records."},
}
