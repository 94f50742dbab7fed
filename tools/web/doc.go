// Package web gives a node its console and its HTTP API. Both are Kafka clients with the caller's rights: they get a
// client from package pool for each request, and have no other access to the broker.
package web
