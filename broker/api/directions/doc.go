// Package directions answers the clients that ask where to go, with Metadata and FindCoordinator. It keeps a broker that
// cannot confirm its metadata from misleading them.
//
// Clients keep asking the broker that they are connected to, and no error code makes all of them ask another one. An
// isolated or outdated broker therefore closes their connections. But an isolated one may be the last that runs, and
// finding all brokers down can deadlock librdkafka 2.16 and ends a kafka-python consumer. Those clients are referred to
// the likely successors instead.
//
// The package has no state and no goroutines.
package directions
