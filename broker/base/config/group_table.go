package config

// groupTable holds the configs for classic groups, committed offsets and producer IDs.
var groupTable = []Option{
	{Name: "group.coordinator.rebalance.protocols", Type: List, Default: "classic,consumer,streams", Bounds: rebalanceProtocols,
		Doc: "The group protocols that this broker serves. It must include classic. Share groups depend only on the feature share.version."},
	{Name: "group.min.session.timeout.ms", Type: Int, Default: "6000", Bounds: AtLeast(0),
		Doc: "The minimum session timeout that a group member may request."},
	{Name: "group.max.session.timeout.ms", Type: Int, Default: "1800000", Bounds: AtLeast(0),
		Doc: "The maximum session timeout that a group member may request."},
	{Name: "group.initial.rebalance.delay.ms", Type: Int, Default: "3000", Bounds: AtLeast(0),
		Doc: "How long an empty group waits for more members before its first rebalance."},
	{Name: "group.max.size", Type: Int, Default: maxInt, Bounds: AtLeast(1),
		Doc: "The maximum number of members in a group."},
	{Name: "group.max.groups", Type: Int, Default: "1000000", Bounds: AtLeast(1),
		Doc: "The number of groups of all types at which a broker refuses to create more. Groups that it takes over from another broker are always served. Millrace only."},
	{Name: "group.coordinator.max.bytes", Type: Long, Default: "1073741824", Bounds: AtLeast(1),
		Doc: "The memory for the groups that one broker coordinates, with their members and offsets. It is at most a sixteenth " +
			"of the process's memory limit. One user gets three quarters of what the others leave. Millrace only."},
	{Name: "offsets.topic.num.partitions", Type: Int, Default: "50", Bounds: AtLeast(1),
		Doc: "The number of partitions with which __consumer_offsets is created."},
	{Name: "offsets.topic.replication.factor", Type: Short, Default: "3", Bounds: AtLeast(1),
		Doc: "The replication factor of __consumer_offsets. It is 1 on a single node. If it is not set, and there are " +
			"fewer than three voters, it is limited to the number of brokers."},
	{Name: "offsets.topic.segment.bytes", Type: Int, Default: "104857600", Bounds: AtLeast(1),
		Doc: "The segment size of __consumer_offsets."},
	{Name: "offsets.topic.compression.codec", Type: Int, Default: "0", Bounds: Between(0, 4), Unused: true,
		Doc: "The compression codec of __consumer_offsets."},
	{Name: "offsets.load.buffer.size", Type: Int, Default: "5242880", Bounds: AtLeast(1), Unused: true,
		Doc: "The size of the buffer with which a group coordinator loads offsets, in bytes."},
	{Name: "offsets.retention.minutes", Type: Int, Default: "10080", Bounds: AtLeast(1),
		Doc: "How long committed offsets are kept after their group becomes empty."},
	{Name: "offsets.retention.check.interval.ms", Type: Long, Default: "600000", Bounds: AtLeast(1),
		Doc: "The interval between checks for expired offsets."},
	{Name: "offset.metadata.max.bytes", Type: Int, Default: "4096", Bounds: AtLeast(0),
		Doc: "The maximum size of the metadata of a committed offset."},
	{Name: "offsets.commit.timeout.ms", Type: Int, Default: "5000", Bounds: AtLeast(1),
		Doc: "How long an offset commit waits to be written before it times out."},

	{Name: "producer.id.expiration.ms", Type: Int, Default: "86400000", Bounds: AtLeast(1), Dynamic: ClusterWide,
		Doc: "How long the sequence numbers of an idle idempotent producer are kept."},
}
