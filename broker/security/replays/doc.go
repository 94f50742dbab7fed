// Package replays refuses a recorded Kerberos login that the memory of one process cannot recognize.
//
// A login without mutual authentication has no message that depends on the service. Whoever has seen one on a listener
// without TLS can therefore repeat it, for the time of the clock skew, wherever the service's key is known. A [Guard]
// confirms such a login only after recording its authenticator:
//
//   - in a file of this node, against a replay after a restart;
//   - in the files of a majority of the voters, if another node has the same key. Any two majorities have a voter in
//     common, which refuses the second use. No leader is needed, so a failover neither delays logins nor loses any.
//
// Nodes learn of each other's keys from the settings in the metadata. If no node with the key has a listener without TLS,
// nothing is recorded.
//
// # The file
//
// The file .millrace_kerberos has a snapshot of a kerberos.ReplayCache, and then the authenticators that were added since:
//
//	client(16) digest(16) time in microseconds(8) CRC-32(4)
//
// If the file is missing or corrupt, all authenticators from before the start of the process are refused (RFC 4120, section
// 3.2.3). That rule alone would lock out clients with slow clocks after each restart, and accept replays of clients with fast
// ones. A file that cannot be written is removed, so that an administrator can log in while the disk is full.
//
// # Goroutines
//
// Confirm and Serve block, and any goroutine other than an event loop may call them. Concurrent calls share one sync.
package replays
