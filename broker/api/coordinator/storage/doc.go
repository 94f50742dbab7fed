// Package storage implements coordinator.Topics and coordinator.Partition with a broker's metadata and replicas.
//
// A partition stands for one leadership: it appends only in its leader epoch, and only until the image names a successor.
// Appends never block the caller, and reach the log in the order of the calls. An append that has to wait for the log
// gets a goroutine, and so does every callback.
package storage
