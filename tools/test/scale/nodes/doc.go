// Package nodes runs a cluster of many real nodes on one machine. Three of them are voters.
//
// It starts the nodes, creates topics and writes to them, and reports what an idle node then uses. Under load it kills a
// broker and then the active controller, and starts each again. It fails if the cluster does not recover, if a leader
// changes while nothing has failed, or if the topics do not hold each acknowledged record once and in order. Times are
// reported and not judged.
package nodes
