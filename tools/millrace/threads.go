package main

import (
	"os"
	"runtime"

	"millrace/broker/config"
	"millrace/net/server"
	"millrace/segment"
)

// spreadThreads gives the Go scheduler a processor for each thread that sits in a
// system call most of the time, and returns the number of cores.
//
// An event loop waits in epoll_wait and a log dir's writer in io_uring_enter, each
// holding a processor of the scheduler that others then wait for until the
// scheduler's monitor takes it away, 20 us to 10 ms later; and the monitor, kept
// awake by that, burns a sixth of the broker's time. With as many processors as
// there are cores this was measured at 1,000 records/s, end to end, against three
// times as many: p50 0.78 and 0.68 ms, p99 6.2 and 3.2 ms, CPU 1.8 and 1.4 s. With one for each reader of cold files as
// well, consuming and producing with 16 partitions were a tenth faster.
// GOMAXPROCS in the environment is left as it is.
func spreadThreads(cfg *config.Broker) (cores int) {
	cores = runtime.GOMAXPROCS(0)
	if os.Getenv("GOMAXPROCS") != "" {
		return cores
	}
	loops := cfg.EventLoops
	if loops == 0 {
		loops = cores
	}
	runtime.GOMAXPROCS(cores + loops + segment.WriterThreads(cfg.LogEngine)*len(cfg.LogDirs) + server.DefaultReaders)
	return cores
}
