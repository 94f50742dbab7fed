// Command loadgen runs the load client, bench/load, against any Kafka-compatible broker. It prints one JSON line per
// phase, with throughput, latency quantiles, and the broker's CPU time and memory.
package main
