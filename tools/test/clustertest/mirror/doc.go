// Package mirror tests mirrors, with their promotions, failovers and failbacks, on the clusters of package clustertest.
package mirror
