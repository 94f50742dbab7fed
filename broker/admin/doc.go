// Package admin answers the requests that read the cluster's state: topics, brokers, configs and log dirs.
//
// Each response is built from one meta.Image, so it never mixes two states. Only the health and sizes of log dirs come
// from elsewhere. The package takes no locks and changes nothing itself. When Metadata auto-creates a topic, it hands
// the creation to the controller and waits briefly for the result.
//
// The handlers are safe for concurrent use. Metadata and DescribeLogDirs can block, so they must not run on an event
// loop. Responses share memory with the image and with each other, and must not be modified.
package admin
