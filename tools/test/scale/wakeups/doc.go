// Package wakeups counts how often the threads of real nodes are woken. `make bench SUITE=wakeups` runs it.
//
// A producer sends 1,000 records of 1 KiB a second, one in each request, and a consumer reads them. Then both disconnect. The
// suite does this with one node and with three, and fails if a record or an idle second takes too many wake-ups.
//
// A wake-up is a voluntary context switch. Unlike a latency, that count hardly depends on the speed of the machine. It does
// fall when records share a request, so the suite also fails if the machine is too slow to handle most records singly.
package wakeups
