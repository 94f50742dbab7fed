// Package proc reads the CPU time and resident memory of processes from /proc. Benchmarks sample them before and after
// each phase.
package proc
