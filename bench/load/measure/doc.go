// Package measure records the duration, record count and errors of one phase of load, and the CPU time and memory that
// the client, the brokers and other processes used during it.
package measure
