// Package extension carries the requests that Millrace adds to the Kafka protocol. The server and the clients in tools/client both
// import it. Its subpackages and package status have the requests of the core. A feature has its own.
//
// A request is a DescribeConfigs with one resource of a type that Kafka does not have, for the reason that package status
// gives. The resource's name is the topic, a slash and the query in JSON. The answer is JSON in the value of the only config.
//
// To add a request:
//  1. Declare a [Call] beside its query and answer, in a package that builds on all systems. Pin its bytes with extensiontest.Check.
//  2. Return it from the step calls of the feature's wiring. Packages access and audit then find it in the node's [Table].
//  3. Return the result of [Call.Serve] from the step handlers.
//
// The package has no state, so any goroutine may call it.
package extension
