// Command run benchmarks Millrace against other brokers, and prints tables of results and a comparison with reference
// targets. Its first argument selects a suite: workloads (the default), topics, failover or queues.
// `make bench` and `make bench SUITE=NAME` run it with the flags in ARGS.
//
// In the suites workloads and topics, all brokers run side by side. After a warm-up, each round measures them in turn
// (A B A B) with the same amount of data on new topics. The topics are then deleted, and the next measurement waits until
// their files are gone. On many virtual machines fresh page cache costs ten times as much as recently used page cache, so
// the second broker would otherwise pay for the first.
//
// Every result of a load client is saved as a row of JSON. Tables show medians with the minimum and maximum. They also
// show the broker's own CPU time per 10^9 bytes of record values, because MB/s alone says little when client and broker
// share a machine.
//
// Kafka runs with its defaults, except that it deletes files after one second instead of sixty. It acknowledges records
// before they are on disk, whereas Millrace flushes first. contender.go lists all brokers and their
// settings.
//
// The workloads suite also runs clusters side by side (turns.go), and repeats each warm-up until Kafka stops getting
// faster (warmup.go). With --plot it draws four of its scenarios (plot.go).
//
// The other suites run one contender at a time, because the idle nodes of one would disturb the other. nodes.go starts
// and controls those nodes.
//
// Each suite is in the file of its name and declares flags, contenders, scenarios and targets. scenarios.go runs the
// scenarios. Most consist of trials: a trial is a sequence of phases for a load client (work.go), which measure.go runs
// in rounds. Rows of the same case form a cell (rows.go), from which spread.go, tables.go and targets.go compute medians,
// tables and verdicts.
package main
