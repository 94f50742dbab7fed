// Package cluster has the console's pages about the cluster as a whole: the overview, the brokers with their disks, the
// reassignments and the settings for clients.
package cluster
