package naming

// CheckedTag is a tagged field with which Millrace's own commands say that they have checked what a request can lose. Kafka ignores it.
//
// In OffsetCommit and TxnOffsetCommit, the offsets were chosen in the logs of their leader epochs, and do not come from a consumer
// that may have missed an unclean election. In CreatePartitions, no ordered group has unfinished records.
const CheckedTag = 10103
