// Package cluster has the console's pages about the cluster as a whole: the overview, the brokers with their disks, the
// reassignments, the connections and the settings of clients, the remote store with the backups, and the mirrors.
//
// The pages for the store and the mirrors change nothing, and show the commands that do. Text that may come from the store or from a
// mirror's source goes through the template function visible.
package cluster
