// Package tier tests tiered storage, backups and restores on the clusters of package clustertest.
package tier
