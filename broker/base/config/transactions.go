package config

import "time"

// TransactionalIDsMaxBytes is the config that bounds the number and size of transactional IDs.
const TransactionalIDsMaxBytes = "transactional.ids.max.bytes"

var transactionTable = []Option{
	{Name: "transaction.state.log.num.partitions", Type: Int, Default: "50", Bounds: AtLeast(1),
		Doc: "The number of partitions with which __transaction_state is created."},
	{Name: "transaction.state.log.replication.factor", Type: Short, Default: "3", Bounds: AtLeast(1),
		Doc: "The replication factor of __transaction_state. It is 1 on a single node. If it is not set, and there are " +
			"fewer than three voters, it is limited to the number of brokers."},
	{Name: "transaction.state.log.min.isr", Type: Int, Default: "2", Bounds: AtLeast(1),
		Doc: "The min.insync.replicas with which __transaction_state is created. If it is not set, the topic follows the " +
			"cluster's min.insync.replicas."},
	{Name: "transaction.state.log.segment.bytes", Type: Int, Default: "104857600", Bounds: AtLeast(1),
		Doc: "The segment size of __transaction_state."},
	{Name: "transaction.max.timeout.ms", Type: Int, Default: "900000", Bounds: AtLeast(1),
		Doc: "The maximum transaction timeout that a producer may request."},
	{Name: "transactional.id.expiration.ms", Type: Int, Default: "604800000", Bounds: AtLeast(1),
		Doc: "How long an idle transactional ID is kept."},
	{Name: "transaction.remove.expired.transaction.cleanup.interval.ms", Type: Int, Default: "3600000", Bounds: AtLeast(1),
		Doc: "The interval between checks for expired transactional IDs."},
	{Name: TransactionalIDsMaxBytes, Type: Long, Default: "268435456", Bounds: AtLeast(0),
		Doc: "The memory for one broker's transactional IDs. Each takes about 200 bytes, a long one three times its length. " +
			"It is at most 1/64 of the process's memory limit. One user gets three quarters of what the others leave. " +
			"Beyond it, a new ID gets POLICY_VIOLATION. Millrace only."},
	{Name: "transaction.partition.verification.enable", Type: Boolean, Default: "true", Dynamic: ClusterWide,
		Doc: "Whether a transactional batch is verified with the coordinator before it is appended."},
	{Name: "transaction.two.phase.commit.enable", Type: Boolean, Default: "false", Unused: true,
		Doc: "Whether producers may take part in an external two-phase commit."},
}

// Transactions holds the configs of the transaction coordinator.
type Transactions struct {
	TopicPartitions int32

	MaxTimeoutMs            int32
	IDExpirationMs          int64
	ExpirationCheckInterval time.Duration
	MaxIDBytes              int64
}

// TopicOverrides returns the topic configs with which __transaction_state is created.
func (t *Transactions) TopicOverrides() map[string]string {
	return map[string]string{
		"cleanup.policy":                 "compact",
		"compression.type":               "uncompressed",
		"unclean.leader.election.enable": "false",
	}
}

func (b *Broker) fillTransactions() {
	b.Transactions = Transactions{
		TopicPartitions:         int32(b.num("transaction.state.log.num.partitions")),
		MaxTimeoutMs:            int32(b.num("transaction.max.timeout.ms")),
		IDExpirationMs:          b.num("transactional.id.expiration.ms"),
		ExpirationCheckInterval: time.Duration(b.num("transaction.remove.expired.transaction.cleanup.interval.ms")) * time.Millisecond,
		MaxIDBytes:              b.num(TransactionalIDsMaxBytes),
	}
}
