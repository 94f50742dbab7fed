// Package extension defines the requests that Millrace adds to the Kafka protocol. The server and the clients in
// tools/client both import it. The queries and answers are in its subpackages, and in package status.
//
// A request is a DescribeConfigs with one resource of a type that Kafka does not have, for the reason that package status
// gives. The resource's name is the topic, a slash and the query in JSON. The answer is JSON in the value of the only config.
//
// A new request needs a row in Kinds, its handler named in broker/extensions.go, and golden bytes in wire_test.go.
//
// The package has no state, so any goroutine may call it.
package extension
