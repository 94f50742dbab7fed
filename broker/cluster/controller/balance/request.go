package balance

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// LogDirRequests returns, by broker, the AlterReplicaLogDirs requests for the copies that the moves make. They must
// precede the reassignments: a broker that has no such replica yet answers with an error, but remembers the log dir. A
// broker with one usable log dir needs that only for a replica that it already has.
func LogDirRequests(c *Cluster, moves []Move) map[int32]*kmsg.AlterReplicaLogDirsRequest {
	requests := map[int32]*kmsg.AlterReplicaLogDirsRequest{}
	for _, m := range moves {
		for _, to := range m.Copies() {
			if len(c.Broker(to.Broker).Disks) == 1 && indexOf(m.From, to.Broker) < 0 {
				continue
			}
			req := requests[to.Broker]
			if req == nil {
				req = kmsg.NewPtrAlterReplicaLogDirsRequest()
				requests[to.Broker] = req
			}
			i := slices.IndexFunc(req.Dirs, func(d kmsg.AlterReplicaLogDirsRequestDir) bool { return d.Dir == to.Dir })
			if i < 0 {
				i, req.Dirs = len(req.Dirs), append(req.Dirs, kmsg.AlterReplicaLogDirsRequestDir{Dir: to.Dir})
			}
			topics := &req.Dirs[i].Topics
			if n := len(*topics); n == 0 || (*topics)[n-1].Topic != m.Topic {
				*topics = append(*topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: m.Topic})
			}
			last := &(*topics)[len(*topics)-1]
			last.Partitions = append(last.Partitions, m.Index)
		}
	}
	return requests
}
