package queues

// Cautions returns what the clients of a queue with these settings must do, because their defaults would do harm unnoticed.
func (s Settings) Cautions() (all []string) {
	if s.Ordered && s.Partitions > 1 {
		all = append(all, "Order holds only if all producers send a key to the same partition. "+
			"Set partitioner=murmur2_random in clients that use librdkafka, such as confluent-kafka, "+
			"because their default differs from that of Java, the command line and the HTTP API.")
	}
	// A job that keeps failing is delivered alone before it is given up, but only if it has at least three attempts.
	if s.Attempts <= 2 {
		all = append(all, "With fewer than 3 attempts, a job that crashes a share consumer takes all jobs of its batch to the dead letters. "+
			"Allow 3 attempts, or let each worker fetch one job at a time.")
	}
	return all
}
