// Package web gives a node its console and its HTTP API. Both are Kafka clients with the caller's rights: they get a
// client from package pool for each request, and have no other access to the broker.
//
// Each section of the console is a package in console/ that exports its routes, and package ui renders them.
//
// # The path of an HTTP request
//
//  1. Package broker/http refuses other sites, finds the caller's principal and applies the limits.
//  2. The handler of the console or the API gets a franz-go client from [pool.Caller.Client].
//  3. Package broker/http/gateway connects that client to this node with a socket pair, and to another node with
//     net/peer. Either way the connection has the caller's principal and address.
//  4. From package broker/api/dispatch on, its requests take the same path as those of any client.
package web
