// Package service connects a node to systemd: it reports the start and the stop, feeds the watchdog, and gives log lines
// their journal priority. It also reads the unit (unit.go), and explains the errors that its restrictions cause (sandbox.go).
//
// The watchdog is fed only while the node's event loops and writers answer pings (monitor.go). A restart is the remedy
// for a deadlock, but not for a slow, full or hung disk, so a writer that waits for its disk counts as alive.
//
// Only a running node is watched. systemd starts its watchdog at READY=1, and its start and stop timeouts bound the
// other phases. When the watchdog expires, systemd sends SIGABRT. The Go runtime then prints the stack of every
// goroutine and exits, which is as safe as a crash.
package service
