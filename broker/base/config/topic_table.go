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

func from(names ...string) []Synonym {
	out := make([]Synonym, len(names))
	for i, n := range names {
		out[i] = Synonym{Name: n}
	}
	return out
}

// QueueConfigs are the topic configs that make a topic a queue.
var QueueConfigs = []string{"queue.max.bytes", "retention.consumed.groups"}

// topicTable holds Kafka's topic configs, and those that only Millrace has.
var topicTable = []Option{
	{Name: "cleanup.policy", Type: List, Default: "delete", Bounds: listOf("compact", "delete"), Synonyms: from("log.cleanup.policy"),
		Doc: "What happens to old data: delete removes segments by age and size, and compact keeps the newest record of each key. Both may be listed. An empty list keeps everything."},
	{Name: "compression.type", Type: String, Default: "producer", Bounds: oneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"), Synonyms: from("compression.type"),
		Doc: "The codec with which batches are stored. The value producer keeps the codec that the producer chose."},
	{Name: "compression.gzip.level", Type: Int, Default: "-1", Bounds: minusOneOr(1, 9), Synonyms: from("compression.gzip.level"),
		Doc: "The compression level if compression.type is gzip. -1 selects the codec's default."},
	{Name: "compression.lz4.level", Type: Int, Default: "9", Bounds: between(1, 17), Synonyms: from("compression.lz4.level"),
		Doc: "The compression level if compression.type is lz4."},
	{Name: "compression.zstd.level", Type: Int, Default: "3", Bounds: between(-131072, 22), Synonyms: from("compression.zstd.level"),
		Doc: "The compression level if compression.type is zstd."},
	{Name: "delete.retention.ms", Type: Long, Default: "86400000", Bounds: atLeast(0), Synonyms: from("log.cleaner.delete.retention.ms"),
		Doc: "How long compaction keeps tombstones. A consumer that starts at the beginning must reach the end within this time to see every deletion."},
	{Name: "durability", Type: String, Default: "flush", Bounds: oneOf("flush", "replicated", "async"), Synonyms: from("log.durability"),
		Doc: "When a record with acks=all is acknowledged: with flush, once it is on the disk of every in-sync replica; with replicated, " +
			"once it is in their memory, or on disk if the leader is the only one; with async, once it is in the leader's memory. Millrace only."},
	{Name: "errors.deadletterqueue.group.enable", Type: Boolean, Default: "false",
		Doc: "Whether share groups may use this topic as a dead letter queue."},
	{Name: "file.delete.delay.ms", Type: Long, Default: "60000", Bounds: atLeast(0), Synonyms: from("log.segment.delete.delay.ms"),
		Doc: "How long a deleted segment stays on disk with the suffix .deleted."},
	{Name: "flush.messages", Type: Long, Default: maxLong, Bounds: atLeast(1), Synonyms: from("log.flush.interval.messages"),
		Doc: "With durability=async, the number of records after which an acknowledgement waits for the disk."},
	{Name: "flush.ms", Type: Long, Default: maxLong, Bounds: atLeast(0), Synonyms: from("log.flush.interval.ms", "log.flush.scheduler.interval.ms"),
		Unused: true, Doc: "Every record is flushed without delay."},
	{Name: "follower.replication.throttled.replicas", Type: List, Default: "", Bounds: throttledReplicas, Verbatim: true,
		Doc: "The replicas that are throttled on the follower side, as partition:broker pairs or * for all."},
	{Name: "index.interval.bytes", Type: Int, Default: "4096", Bounds: atLeast(0), Synonyms: from("log.index.interval.bytes"),
		Doc: "The number of log bytes between two entries of the offset index."},
	{Name: "leader.replication.throttled.replicas", Type: List, Default: "", Bounds: throttledReplicas, Verbatim: true,
		Doc: "The replicas that are throttled on the leader side, as partition:broker pairs or * for all."},
	{Name: "local.retention.bytes", Type: Long, Default: "-2", Bounds: atLeast(-2), Synonyms: from("log.local.retention.bytes"),
		Doc: "With tiered storage, the bytes per partition that stay on the local disk. -2 means retention.bytes."},
	{Name: "local.retention.ms", Type: Long, Default: "-2", Bounds: atLeast(-2), Synonyms: from("log.local.retention.ms"),
		Doc: "With tiered storage, how long a segment stays on the local disk. -2 means retention.ms."},
	{Name: "max.compaction.lag.ms", Type: Long, Default: maxLong, Bounds: atLeast(1), Synonyms: from("log.cleaner.max.compaction.lag.ms"),
		Doc: "The maximum time that a record stays ineligible for compaction."},
	{Name: "max.decompressed.message.bytes", Type: Int, Default: "2147483639", Bounds: between(1, maxArray), Synonyms: from("max.decompressed.message.bytes"),
		Doc: "The maximum size in bytes of one record of a compressed batch, after decompression."},
	{Name: "max.message.bytes", Type: Int, Default: "1048588", Bounds: atLeast(0), Synonyms: from("message.max.bytes"),
		Doc: "The maximum size of a record batch, after compression if it is compressed."},
	{Name: "message.timestamp.after.max.ms", Type: Long, Default: "3600000", Bounds: atLeast(0), Synonyms: from("log.message.timestamp.after.max.ms"),
		Doc: "How far a record's timestamp may be ahead of the broker's clock."},
	{Name: "message.timestamp.before.max.ms", Type: Long, Default: maxLong, Bounds: atLeast(0), Synonyms: from("log.message.timestamp.before.max.ms"),
		Doc: "How far a record's timestamp may be behind the broker's clock."},
	{Name: "message.timestamp.type", Type: String, Default: "CreateTime", Bounds: oneOf("CreateTime", "LogAppendTime"), Synonyms: from("log.message.timestamp.type"),
		Doc: "Whether records keep the producer's timestamp (CreateTime) or get the broker's (LogAppendTime)."},
	{Name: "message.ttl.ms", Type: Long, Default: "-1", Bounds: minusOneOr(1, math.MaxInt64), Unlisted: true,
		Doc: "With the ttl feature, the age at which a record is no longer delivered. -1 means no limit. Millrace only."},
	{Name: "min.cleanable.dirty.ratio", Type: Double, Default: "0.5", Bounds: ratio, Synonyms: from("log.cleaner.min.cleanable.ratio"),
		Doc: "The fraction of a log that must be uncompacted before the log is compacted."},
	{Name: "min.compaction.lag.ms", Type: Long, Default: "0", Bounds: atLeast(0), Synonyms: from("log.cleaner.min.compaction.lag.ms"),
		Doc: "The minimum time that a record stays uncompacted."},
	{Name: "min.insync.replicas", Type: Int, Default: "1", Bounds: atLeast(1), Synonyms: from("min.insync.replicas"),
		Doc: "The number of in-sync replicas that acks=all requires, limited to the topic's replication factor."},
	{Name: MirrorName, Type: String, Default: "", Unlisted: true,
		Doc: "Set by the cluster while the topic is a copy that this mirror writes. Clients can only read it. Millrace only."},
	{Name: MirrorPromoting, Type: Boolean, Default: "false", Unlisted: true,
		Doc: "Set by the cluster while the topic of a mirror is being made writable. Millrace only."},
	{Name: "preallocate", Type: Boolean, Default: "false", Synonyms: from("log.preallocate"),
		Doc: "Whether a new segment file is allocated at its full size. Direct I/O always preallocates."},
	{Name: "queue.delay.max.ms", Type: Long, Default: "31622400000", Bounds: between(0, maxDelayMs), Unlisted: true,
		Doc: "With the delay feature, the longest delay that a producer may ask for. The default is 366 days. Millrace only."},
	{Name: DelayUsedConfig, Type: Boolean, Default: "false", Unlisted: true,
		Doc: "Set by the cluster when the delay feature is turned off, so that waiting records are still released. It cannot be removed. Millrace only."},
	{Name: "queue.features", Type: List, Default: "", Bounds: listOf(FeatureNames...), Unlisted: true,
		Doc: "The queue features of the topic: any of delay, ttl, priority and index. They cannot be used with compaction. Millrace only."},
	{Name: "queue.index.header", Type: String, Default: "", Unlisted: true,
		Doc: "With the index feature, the header by whose value records can be looked up, in addition to their key. Millrace only."},
	{Name: "queue.max.bytes", Type: Long, Default: "-1", Bounds: minusOneOr(1, math.MaxInt64), Unlisted: true,
		Doc: "The size of a partition's unfinished records, waiting messages and open transactions at which producers get NOT_ENOUGH_REPLICAS, which they retry. -1 means no limit. Millrace only."},
	{Name: ReadOnlyTopic, Type: Boolean, Default: "false", Unlisted: true,
		Doc: "Whether the topic refuses new records with POLICY_VIOLATION. Open transactions can still end. Millrace only."},
	{Name: ReadOnlyBy, Type: List, Default: "", Unlisted: true,
		Doc: "The mirrors of other clusters whose promotion has taken the topic over. While there is one, the topic is read-only as with read.only. Millrace only."},
	{Name: "remote.copy.lag.bytes", Type: Long, Default: "-1", Bounds: atLeast(-1), Synonyms: from("log.remote.copy.lag.bytes"),
		Doc: "With tiered storage, the bytes of a partition that start an upload. By default that is a full object of up to 64 MiB, or local.retention.bytes."},
	{Name: "remote.copy.lag.ms", Type: Long, Default: "0", Bounds: atLeast(-1), Synonyms: from("log.remote.copy.lag.ms"),
		Doc: "With tiered storage, the age of a record that starts an upload, but at least a second. By default that is five minutes, or local.retention.ms."},
	{Name: "remote.log.copy.disable", Type: Boolean, Default: "false",
		Doc: "With tiered storage, whether uploads are stopped. The tiered records stay readable, and the local retention has no effect."},
	{Name: "remote.log.delete.on.disable", Type: Boolean, Default: "false",
		Doc: "Whether turning tiered storage off may delete the records that are only in the store. Without it, that is refused."},
	{Name: "remote.storage.enable", Type: Boolean, Default: "false", Synonyms: from("log.remote.storage.enable"),
		Doc: "Whether the topic keeps its older records in the store that remote.storage.url names. It cannot be used with compaction."},
	{Name: "retention.bytes", Type: Long, Default: "-1", Synonyms: from("log.retention.bytes"),
		Doc: "With cleanup.policy=delete, the size of a partition above which old segments are deleted. -1 means no limit."},
	{Name: "retention.consumed.groups", Type: List, Default: "", Unlisted: true,
		Doc: "The groups that must all have acknowledged a record for it to be deleted. It changes the topic's defaults to retention.ms=-1, " +
			"retention.bytes=-1, cleanup.policy=delete, file.delete.delay.ms=0, segments of 32 MiB, no unclean elections, " +
			"durability=flush in place of async, and with the feature ttl to LogAppendTime. Millrace only."},
	{Name: "retention.ms", Type: Long, Default: "604800000", Bounds: atLeast(-1),
		Synonyms: []Synonym{{Name: "log.retention.ms"}, {"log.retention.minutes", msPerMinute}, {"log.retention.hours", msPerHour}},
		Doc:      "With cleanup.policy=delete, how long records are kept. -1 means no limit."},
	{Name: KeyValidation, Type: String, Default: "none", Bounds: oneOf(validations...), Unlisted: true,
		Doc: "Like schema.validation.value, for keys and the subject TOPIC-key. Millrace only."},
	{Name: ValueValidation, Type: String, Default: "none", Bounds: oneOf(validations...), Unlisted: true,
		Doc: "What a produced value must have: with id, the ID of a schema of the subject TOPIC-value; with full, also a payload that fits the schema. Null values pass. Millrace only."},
	{Name: "segment.bytes", Type: Int, Default: "1073741824", Bounds: atLeast(minSegmentBytes), Synonyms: from("log.segment.bytes"),
		Doc: "The size at which the log rolls to a new segment."},
	{Name: "segment.index.bytes", Type: Int, Default: "10485760", Bounds: atLeast(4), Synonyms: from("log.index.size.max.bytes"),
		Doc: "The maximum size of a segment's offset index."},
	{Name: "segment.jitter.ms", Type: Long, Default: "0", Bounds: atLeast(0),
		Synonyms: []Synonym{{Name: "log.roll.jitter.ms"}, {"log.roll.jitter.hours", msPerHour}},
		Doc:      "The maximum random time subtracted from segment.ms, so that segments do not all roll at once."},
	{Name: "segment.ms", Type: Long, Default: "604800000", Bounds: atLeast(1),
		Synonyms: []Synonym{{Name: "log.roll.ms"}, {"log.roll.hours", msPerHour}},
		Doc:      "The age at which the log rolls to a new segment even if the current one is not full."},
	{Name: "unclean.leader.election.enable", Type: Boolean, Default: "false", Synonyms: from("unclean.leader.election.enable"),
		Doc: "Whether an out-of-sync replica may become leader as a last resort, which can lose records."},
	{Name: "view.filter", Type: String, Default: "", Bounds: selectorSyntax, Unlisted: true,
		Doc: "The selector that chooses the records of view.source that a view shows. Millrace only."},
	{Name: "view.source", Type: String, Default: "", Unlisted: true,
		Doc: "The topic of which this topic is a read-only view. Millrace only."},
}
