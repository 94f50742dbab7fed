package naming

// CheckedTag is a tagged field of OffsetCommit and TxnOffsetCommit. It says that the offsets were chosen in the logs of their leader
// epochs, and do not come from a consumer that may have missed an unclean election. Kafka ignores it.
const CheckedTag = 10103
