// Package schema tests the schema registry, validation and filters on fields on the clusters of package clustertest.
package schema
