package main

import (
	"cmp"
	"os"
	"runtime"

	"millrace/broker/base/config"
	"millrace/net/server"
	"millrace/segment"
)

// raiseMaxProcs raises GOMAXPROCS by one for each thread that spends most of its time in a system call, and returns
// the number of cores. It changes nothing if GOMAXPROCS is set in the environment.
//
// Event loops spend most of their time in sendmsg and sendfile, log dir writers in io_uring_enter, and cold readers in file
// reads. Each holds one of the Go scheduler's processors until sysmon retakes it, 20 us to 10 ms later, and runnable
// goroutines wait meanwhile.
func raiseMaxProcs(cfg *config.Broker) (cores int) {
	cores = runtime.GOMAXPROCS(0)
	if os.Getenv("GOMAXPROCS") != "" {
		return cores
	}
	loops := cmp.Or(cfg.EventLoops, cores)
	runtime.GOMAXPROCS(cores + loops + segment.WriterThreads(cfg.LogEngine)*len(cfg.LogDirs) + server.DefaultReaders)
	return cores
}
