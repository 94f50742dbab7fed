// Package tier tests tiered storage and backups against a real S3 server, SeaweedFS, which it installs and starts.
// `make test SUITE=tier` runs it. It has three parts.
//
// The part go runs the tests of broker/feature/tier/store and tools/test/clustertest/tier on that server.
//
// The part access checks that a wrong secret key and a missing bucket are reported with the server's own error.
//
// The part restore writes to three nodes with TLS, SCRAM, ACLs, encryption and continuous backups. It kills them under load, deletes
// their data, restores a new cluster with the same settings, and writes again. Then it deletes topics and restores them. The seed
// decides the records and the time of the kill.
//
// # Checks of a restore
//
//   - Every record that was acknowledged before the recovery point is there, once and at its offset. Compaction may have replaced
//     it. A delayed message is delivered once or still waits.
//   - No record of an aborted or unfinished transaction is delivered.
//   - A consumer group has the offsets that it committed before the recovery point, and goes on without skipping a record.
//   - The user logs in with the old password, and has the old rights.
//   - No object in the bucket shows a record or the name of a topic.
package tier
