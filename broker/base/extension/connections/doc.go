// Package connections defines the requests that list and close the connections of clients. They have an empty topic.
// Package connadmin answers them.
//
// Each broker applies the Query to its own connections. It answers with the busiest ones, and with a summary of all that
// match, so a leak of idle connections is counted in full. The summary also has the connections that have just closed, but
// not their topics. The client merges the answers.
package connections
