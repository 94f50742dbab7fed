// Package clients has the console's page for the connections of clients.
package clients
