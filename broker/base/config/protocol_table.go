package config

import "slices"

// protocolTable holds the broker configs of consumer groups (KIP-848), share groups (KIP-932) and streams groups (KIP-1071).
var protocolTable = slices.Concat(heartbeatRows("consumer"), heartbeatRows("share"), heartbeatRows("streams"), []Option{
	{Name: "group.consumer.assignors", Type: List, Default: "uniform,range", Bounds: knownAssignors,
		Doc: "The assignors that members of consumer groups may choose. The first is the default."},
	{Name: "group.consumer.max.size", Type: Int, Default: maxInt, Bounds: AtLeast(1),
		Doc: "The maximum number of members in a consumer group."},
	{Name: "group.consumer.migration.policy", Type: String, Default: "bidirectional", Bounds: migrationPolicy,
		Doc: "Whether a group with members may change from the classic to the consumer protocol (upgrade), back (downgrade), " +
			"both (bidirectional) or neither (disabled)."},
	{Name: "group.consumer.regex.refresh.interval.ms", Type: Int, Default: "600000", Bounds: AtLeast(10000), Unlisted: true,
		Doc: "The longest time before the regular expressions of a consumer group are matched against the topics again."},

	{Name: "group.share.max.size", Type: Int, Default: "200", Bounds: Between(1, 1000),
		Doc: "The maximum number of members in a share group."},
	{Name: "group.share.max.share.sessions", Type: Int, Default: "2000", Bounds: AtLeast(1),
		Doc: "The maximum number of share sessions on one broker."},
	{Name: "group.share.delivery.count.limit", Type: Int, Default: "5", Bounds: Between(2, 10),
		Min: "group.share.min.delivery.count.limit", Max: "group.share.max.delivery.count.limit",
		Doc: "The maximum number of times that a share group delivers a record."},
	limitRow("group.share.min.delivery.count.limit", "2", Between(2, 5), "lowest share.delivery.count.limit"),
	limitRow("group.share.max.delivery.count.limit", "10", Between(5, 25), "highest share.delivery.count.limit"),
	{Name: "group.share.record.lock.duration.ms", Type: Int, Default: "30000", Bounds: Between(1000, 3600000),
		Min: "group.share.min.record.lock.duration.ms", Max: "group.share.max.record.lock.duration.ms",
		Doc: "How long a record stays locked for a member of a share group."},
	limitRow("group.share.min.record.lock.duration.ms", "15000", Between(1000, 30000), "lowest share.record.lock.duration.ms"),
	limitRow("group.share.max.record.lock.duration.ms", "3600000", Between(30000, 3600000), "highest share.record.lock.duration.ms"),
	{Name: "group.share.partition.max.record.locks", Type: Int, Default: "2000", Bounds: Between(100, 10000),
		Min: "group.share.min.partition.max.record.locks", Max: "group.share.max.partition.max.record.locks",
		Doc: "The maximum number of records of one partition that a share group has delivered and not finished."},
	limitRow("group.share.min.partition.max.record.locks", "100", Between(100, 2000), "lowest share.partition.max.record.locks"),
	limitRow("group.share.max.partition.max.record.locks", "4000", Between(2000, 10000), "highest share.partition.max.record.locks"),
	{Name: "errors.deadletterqueue.auto.create.topics.enable", Type: Boolean, Default: "false", Dynamic: ClusterWide,
		Doc: "Whether the dead letter topics of share groups are created automatically."},
	{Name: "errors.deadletterqueue.topic.name.prefix", Type: String, Default: "dlq.", Dynamic: ClusterWide,
		Doc: "The prefix that the name of a dead letter topic must have."},

	{Name: "group.streams.max.size", Type: Int, Default: maxInt, Bounds: AtLeast(1),
		Doc: "The maximum number of members in a streams group."},
	{Name: "group.streams.assignors", Type: List, Default: "sticky", Unused: true,
		Doc: "The task assignors of streams groups."},
	{Name: "group.streams.initial.rebalance.delay.ms", Type: Int, Default: "3000", Bounds: AtLeast(0),
		Doc: "How long an empty streams group waits for more members before its first assignment."},
	{Name: "group.streams.num.standby.replicas", Type: Int, Default: "0", Bounds: AtLeast(0), Max: "group.streams.max.standby.replicas",
		Doc: "The number of standby replicas of each stateful task of a streams group."},
	limitRow("group.streams.max.standby.replicas", "2", AtLeast(0), "highest streams.num.standby.replicas"),
	{Name: "group.streams.rack.aware.assignment.tags", Type: List, Default: "", Bounds: distinctTags,
		Doc: "The client tags by which the standby tasks of a streams group are spread."},
	{Name: "group.streams.num.warmup.replicas", Type: Int, Default: "2", Bounds: AtLeast(0), Unlisted: true, Unused: true,
		Max: "group.streams.max.warmup.replicas",
		Doc: "The maximum number of warm-up replicas that a streams group runs at once."},
	{Name: "group.streams.max.warmup.replicas", Type: Int, Default: "20", Bounds: AtLeast(0), Unlisted: true, Unused: true,
		Doc: "The highest streams.num.warmup.replicas that a group may have."},
	{Name: "group.streams.task.offset.interval.ms", Type: Int, Default: "60000", Bounds: AtLeast(1), Unlisted: true,
		Min: "group.streams.min.task.offset.interval.ms",
		Doc: "How often the members of a streams group report the offsets of their tasks."},
	unlisted(limitRow("group.streams.min.task.offset.interval.ms", "15000", AtLeast(1), "lowest streams.task.offset.interval.ms")),
	{Name: "group.streams.acceptable.recovery.lag", Type: Long, Default: "10000", Bounds: AtLeast(0), Unlisted: true,
		Doc: "The number of records by which a task's state may lag and still count as caught up."},
})

// heartbeatRows returns the configs that the three protocols have in common.
func heartbeatRows(protocol string) []Option {
	limited := func(o Option, lowest, highest string) []Option {
		name := protocol + "." + o.Name
		o.Min, o.Max = "group."+protocol+".min."+o.Name, "group."+protocol+".max."+o.Name
		o.Name, o.Type = "group."+name, Int
		return []Option{o, limitRow(o.Min, lowest, o.Bounds, "lowest "+name), limitRow(o.Max, highest, o.Bounds, "highest "+name)}
	}
	return slices.Concat(
		limited(Option{Name: "session.timeout.ms", Default: "45000", Bounds: AtLeast(1),
			Doc: "The time without a heartbeat after which a member is removed from a " + protocol + " group."}, "45000", "60000"),
		limited(Option{Name: "heartbeat.interval.ms", Default: "5000", Bounds: AtLeast(1),
			Doc: "The heartbeat interval given to the members of a " + protocol + " group."}, "5000", "15000"),
		limited(Option{Name: "assignment.interval.ms", Default: "1000", Bounds: AtLeast(0), Dynamic: ClusterWide,
			Doc: "The minimum time between two assignments of a " + protocol + " group."}, "0", "15000"))
}

// limitRow returns a broker config that limits a group config and its default.
func limitRow(name, value string, bounds Bound, limit string) Option {
	return Option{Name: name, Type: Int, Default: value, Bounds: bounds, Doc: "The " + limit + " that a group may have."}
}

func unlisted(o Option) Option {
	o.Unlisted = true
	return o
}
