// Package admin answers the requests that read the cluster's state: topics, nodes, configs, features, log dirs and
// the metadata quorum. Tokens describes delegation tokens, and forwards their changes to the controller. LogLevel changes
// the level of the node's log.
//
// Each response is built from one meta.Image, so it never mixes two states. Only the health and sizes of log dirs,
// the times at which brokers were fenced and the unreachable brokers come from elsewhere. The package takes no locks and
// changes no metadata itself. When Metadata auto-creates a topic, it hands the creation to the controller and waits briefly
// for the result.
//
// The image is this broker's own, and may be behind the controller's. A broker that is fenced or cut off still answers
// from it, so that clients find the other brokers. DescribeQuorum is the exception: it is a function of the quorum
// leader's status, and the caller must run it on that node.
//
// The handlers are safe for concurrent use. Metadata and DescribeLogDirs can block, so they must not run on an event
// loop. Responses share memory with the image and with each other, and must not be modified.
package admin
