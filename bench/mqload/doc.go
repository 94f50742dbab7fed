// Command mqload drives a quorum queue of RabbitMQ. --mode job measures the latency from one producer to one worker at a
// given rate, and --mode share how fast workers empty the queue. It prints the same JSON as bench/loadgen and accepts a
// subset of its flags.
//
// Messages are persistent, and the broker confirms each one. mqload is a separate module so that Millrace does not depend
// on RabbitMQ's client.
package main
