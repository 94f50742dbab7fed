// Package mirror tests mirrors of Apache Kafka. Run it from the root of the repository, after tools/test/clients/install.sh.
//
// All scenarios share three Kafka nodes. Each has topics and groups whose names begin with its own, and three new Millrace nodes
// with one mirror. Each is in the file of its name:
//
//	collide  after a promotion, producers that get the IDs of the source's producers lose nothing
//	copy     every batch arrives unchanged, under load and while leaders are killed on both sides
//	move     the procedure of docs/moving-from-kafka.md moves a consumer group, a Streams application and a producer
//	secure   the rights that the guide names are enough and necessary, and the password appears nowhere
//	stop     a topic that is created again, and an unclean election, stop their partitions
//
// The scenarios use the command line, with the guide's own commands where it has them (guide.go). One goroutine drives a
// scenario; only the load of copy has others.
package mirror
