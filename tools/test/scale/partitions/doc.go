// Package partitions measures the cost of a large number of partitions on one broker. It creates the partitions, writes
// to some, and restarts the broker cleanly and after kill -9. It compares times, memory and open files with their
// targets. A second scenario does the same with a log dir in which every partition has data.
package partitions
