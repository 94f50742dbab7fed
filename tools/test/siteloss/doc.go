// Package siteloss runs the drill of docs/disaster-recovery.md with two clusters of three processes. `make test SUITE=site-loss`
// runs it. The commands are read from that guide.
//
// The producers of package rig/mirrored and a consumer group use one site, and the other site copies it. A round kills all nodes
// of the first site, fails over, and moves the clients. It starts the first site again, fails back, and switches back with a
// promotion. The sites change their roles between rounds. Single nodes are killed during each failover, failback and promotion.
//
// The seed decides the records, the victims and the times of the kills, whether the mirror is behind when the site is lost, and
// whether producers write to the old site when it returns. The nodes' races may end otherwise in a replay.
//
// # Checks
//
//   - Every acknowledged record is in the final log, once and at its offset, or in a saved cut. No aborted record is visible.
//   - Before each promotion, the copy has the batches of its source. After it, the group has the same offsets.
//   - A failback keeps the records that both sites have, and after a promotion it cuts nothing.
//   - The group has received every record of the final log of its topic.
//   - No partition stops, and `millrace verify --cluster` passes on both sites.
package siteloss
