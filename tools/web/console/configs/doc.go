// Package configs has the console's pages for the configs of the cluster, a broker and a group, and the table that the
// page of a topic shows too.
package configs
