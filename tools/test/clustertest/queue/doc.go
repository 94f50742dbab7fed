// Package queue tests delays, priorities, ordering by key, exclusive consumers, filters, views, expiry, look-ups, dead letters, workers and
// consumed retention on the clusters of package clustertest.
package queue
