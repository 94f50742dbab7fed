package broker

import (
	"slices"

	"millrace/broker/admin"
	"millrace/broker/meta"
	"millrace/broker/replica"
)

// logDirs describes the log dirs of this node for DescribeLogDirs.
type logDirs struct{ b *Broker }

// OnlineDirs returns the IDs of the log dirs that are online.
func (l logDirs) OnlineDirs() []meta.ID {
	ids := make([]meta.ID, 0, len(l.b.dirs))
	for _, d := range l.b.dirs {
		if id, ok := meta.ParseID(d.ID()); ok && d.Err() == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// LogDirs returns each log dir with the sizes of its replicas, including future replicas being moved to it.
func (l logDirs) LogDirs() []admin.LogDir {
	cordoned := replica.CordonedDirs(l.b.meta.Image())
	out := make([]admin.LogDir, 0, len(l.b.dirs)+len(l.b.lost))
	for _, d := range l.b.dirs {
		x := admin.LogDir{Path: d.Path(), Offline: d.Err() != nil, TotalBytes: -1, UsableBytes: -1, Cordoned: slices.Contains(cordoned, d.Path())}
		if !x.Offline {
			if !d.Stalled() { // its file system may not answer
				x.TotalBytes, x.UsableBytes = d.Usage()
			}
			for _, p := range l.b.replicas.PartitionsIn(d) {
				x.Partitions = append(x.Partitions, admin.PartitionSize{
					Topic:     p.Topic,
					Partition: p.Index,
					Size:      p.Log().Size(),
					OffsetLag: max(0, p.HighWatermark()-p.LogEndOffset()),
				})
			}
			for _, m := range l.b.replicas.MovesTo(d) {
				x.Partitions = append(x.Partitions, admin.PartitionSize{
					Topic: m.Topic, Partition: m.Partition, Size: m.Size, OffsetLag: m.OffsetLag, Future: true,
				})
			}
		}
		out = append(out, x)
	}
	for _, d := range l.b.lost {
		out = append(out, admin.LogDir{Path: d.path, Offline: true, TotalBytes: -1, UsableBytes: -1, Cordoned: slices.Contains(cordoned, d.path)})
	}
	return out
}
