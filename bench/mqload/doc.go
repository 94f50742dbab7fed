// Command mqload measures the end-to-end latency of NATS JetStream and RabbitMQ (classic queues and streams) with their
// own clients, using one producer and one consumer at a given rate. It prints the same JSON as bench/loadgen and accepts a
// subset of its flags. With --mode share it measures how fast workers empty a RabbitMQ quorum queue. With
// --mode priority it measures how fast a classic queue with ten priorities is filled and emptied. --mode job measures the
// latency of a quorum queue, and --mode create leaves many idle quorum queues behind.
//
// Messages are persistent, and the broker confirms each one. What a confirmation guarantees depends on the broker and
// its settings. mqload is a separate module so that Millrace does not depend on these clients.
package main
