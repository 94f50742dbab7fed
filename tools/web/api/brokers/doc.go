// Package brokers holds the operations of the HTTP API that ask each broker about itself. They act as the caller of the
// context's request. The gateway's clients know the brokers by the addresses of an internal listener, which the results
// replace with those that clients use.
package brokers
