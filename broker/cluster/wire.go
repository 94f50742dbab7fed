package cluster

import (
	"time"

	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// Messages hold the types of this file in place of those of the state machines, whose fields may therefore be renamed.
// The names in the tags must not change; testdata/wire.txt has the bytes. For a type T, newT converts from the state
// machine's type, and T.value converts back. A type without them has the same fields as its counterpart.

// convertAll keeps the difference between nil and empty, which JSON shows.
func convertAll[From, To any](items []From, convert func(From) To) []To {
	if items == nil {
		return nil
	}
	converted := make([]To, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}

// member is an isr.Member.
type member struct {
	ID    isr.BrokerID    `json:"ID"`
	Epoch isr.BrokerEpoch `json:"Epoch"`
}

// partitionID is an election.PartitionID.
type partitionID struct {
	Topic election.UUID `json:"Topic"`
	Index int32         `json:"Index"`
}

type registration struct {
	ID                 isr.BrokerID    `json:"ID"`
	Incarnation        election.UUID   `json:"Incarnation"`
	LogDirs            []election.UUID `json:"LogDirs"`
	Replaces           isr.BrokerEpoch `json:"Replaces"`
	CleanShutdownEpoch isr.BrokerEpoch `json:"CleanShutdownEpoch"`
	Damaged            []partitionID   `json:"Damaged"`
	PredecessorExited  bool            `json:"PredecessorExited"`
}

func newRegistration(r election.Registration) registration {
	damaged := convertAll(r.Damaged, func(p election.PartitionID) partitionID { return partitionID(p) })
	return registration{r.ID, r.Incarnation, r.LogDirs, r.Replaces, r.CleanShutdownEpoch, damaged, r.PredecessorExited}
}

func (r registration) value() election.Registration {
	return election.Registration{
		ID: r.ID, Incarnation: r.Incarnation, LogDirs: r.LogDirs, Replaces: r.Replaces, CleanShutdownEpoch: r.CleanShutdownEpoch,
		Damaged:           convertAll(r.Damaged, func(p partitionID) election.PartitionID { return election.PartitionID(p) }),
		PredecessorExited: r.PredecessorExited,
	}
}

type brokerInfo struct {
	Rack      string            `json:"Rack"`
	EndPoints []endPoint        `json:"EndPoints"`
	Features  []feature         `json:"Features"`
	Settings  map[string]string `json:"settings,omitempty"`
}

// endPoint is a meta.BrokerEndPoint.
type endPoint struct {
	Name             string `json:"Name"`
	Host             string `json:"Host"`
	Port             uint16 `json:"Port"`
	SecurityProtocol int16  `json:"SecurityProtocol"`
}

// feature is a meta.BrokerFeature.
type feature struct {
	Name string `json:"Name"`
	Min  int16  `json:"Min"`
	Max  int16  `json:"Max"`
}

func newBrokerInfo(b meta.BrokerInfo) brokerInfo {
	endPoints := convertAll(b.EndPoints, func(e meta.BrokerEndPoint) endPoint { return endPoint(e) })
	features := convertAll(b.Features, func(f meta.BrokerFeature) feature { return feature(f) })
	return brokerInfo{b.Rack, endPoints, features, b.Settings}
}

func (b brokerInfo) value() meta.BrokerInfo {
	endPoints := convertAll(b.EndPoints, func(e endPoint) meta.BrokerEndPoint { return meta.BrokerEndPoint(e) })
	features := convertAll(b.Features, func(f feature) meta.BrokerFeature { return meta.BrokerFeature(f) })
	return meta.BrokerInfo{Rack: b.Rack, EndPoints: endPoints, Features: features, Settings: b.Settings}
}

// heartbeat lacks the unwritable log dirs, which are a field of the heartbeatRequest.
type heartbeat struct {
	ID                 isr.BrokerID    `json:"ID"`
	Epoch              isr.BrokerEpoch `json:"Epoch"`
	NextMetadataOffset int64           `json:"NextMetadataOffset"`
	WantShutdown       bool            `json:"WantShutdown"`
	FailedLogDirs      []election.UUID `json:"FailedLogDirs"`
	Condition          brokerCondition `json:"condition,omitzero"`
}

type brokerCondition struct {
	Unreachable []isr.BrokerID `json:"unreachable,omitzero"`
	MetadataLag time.Duration  `json:"metadataLagNs,omitzero"`
}

func newHeartbeatRequest(h election.Heartbeat) *heartbeatRequest {
	condition := brokerCondition{h.Condition.Unreachable, h.Condition.MetadataLag}
	return &heartbeatRequest{
		Heartbeat:      heartbeat{h.ID, h.Epoch, h.NextMetadataOffset, h.WantShutdown, h.FailedLogDirs, condition},
		UnwritableDirs: h.Condition.UnwritableDirs,
	}
}

func (q *heartbeatRequest) value() election.Heartbeat {
	h := q.Heartbeat
	return election.Heartbeat{
		ID: h.ID, Epoch: h.Epoch, NextMetadataOffset: h.NextMetadataOffset, WantShutdown: h.WantShutdown, FailedLogDirs: h.FailedLogDirs,
		Condition: election.Condition{UnwritableDirs: q.UnwritableDirs, Unreachable: h.Condition.Unreachable, MetadataLag: h.Condition.MetadataLag},
	}
}

type proposal struct {
	Partition      partitionID        `json:"Partition"`
	Leader         member             `json:"Leader"`
	LeaderEpoch    isr.LeaderEpoch    `json:"LeaderEpoch"`
	PartitionEpoch isr.PartitionEpoch `json:"PartitionEpoch"`
	ISR            []member           `json:"ISR"`
	Reason         string             `json:"Reason"`
}

func newProposal(p election.Proposal) proposal {
	members := convertAll(p.ISR, func(m isr.Member) member { return member(m) })
	return proposal{partitionID(p.Partition), member(p.Leader), p.LeaderEpoch, p.PartitionEpoch, members, p.Reason}
}

func (p proposal) value() election.Proposal {
	members := convertAll(p.ISR, func(m member) isr.Member { return isr.Member(m) })
	return election.Proposal{Partition: election.PartitionID(p.Partition), AlterPartition: isr.AlterPartition{
		Leader: isr.Member(p.Leader), LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, ISR: members, Reason: p.Reason,
	}}
}

type assignment struct {
	Partition partitionID   `json:"Partition"`
	Dir       election.UUID `json:"Dir"`
}

func newAssignment(a election.Assignment) assignment {
	return assignment{partitionID(a.Partition), a.Dir}
}

func (a assignment) value() election.Assignment {
	return election.Assignment{Partition: election.PartitionID(a.Partition), Dir: a.Dir}
}

type replicaFault struct {
	Partition  partitionID `json:"Partition"`
	Damaged    bool        `json:"Damaged"`
	Repairable bool        `json:"Repairable"`
}

func newReplicaFault(f election.ReplicaFault) replicaFault {
	return replicaFault{partitionID(f.Partition), f.Damaged, f.Repairable}
}

func (f replicaFault) value() election.ReplicaFault {
	return election.ReplicaFault{Partition: election.PartitionID(f.Partition), Damaged: f.Damaged, Repairable: f.Repairable}
}

type logQuery struct {
	Broker      isr.BrokerID    `json:"Broker"`
	Partition   partitionID     `json:"Partition"`
	LeaderEpoch isr.LeaderEpoch `json:"LeaderEpoch"`
}

func newLogQuery(q election.LogQuery) logQuery {
	return logQuery{q.Broker, partitionID(q.Partition), q.LeaderEpoch}
}

func (q logQuery) value() election.LogQuery {
	return election.LogQuery{Broker: q.Broker, Partition: election.PartitionID(q.Partition), LeaderEpoch: q.LeaderEpoch}
}

type logReport struct {
	logQuery
	BrokerEpoch   isr.BrokerEpoch `json:"BrokerEpoch"`
	LastEpoch     isr.LeaderEpoch `json:"LastEpoch"`
	EndOffset     int64           `json:"EndOffset"`
	StoredOffset  int64           `json:"storedOffset,omitzero"`
	HighWatermark int64           `json:"highWatermark,omitzero"`
	Committed     *position       `json:"committed,omitzero"`
}

// position is an isr.Position.
type position struct {
	Epoch isr.LeaderEpoch `json:"epoch"`
	End   int64           `json:"end"`
}

func newLogReport(r election.LogReport) logReport {
	return logReport{newLogQuery(r.LogQuery), r.BrokerEpoch, r.LastEpoch, r.EndOffset, r.StoredOffset, r.HighWatermark, (*position)(r.Committed)}
}

func (r logReport) value() election.LogReport {
	return election.LogReport{LogQuery: r.logQuery.value(), BrokerEpoch: r.BrokerEpoch, Summary: isr.Summary{
		LastEpoch: r.LastEpoch, EndOffset: r.EndOffset, StoredOffset: r.StoredOffset, HighWatermark: r.HighWatermark,
		Committed: (*isr.Position)(r.Committed),
	}}
}

// principal is a server.Principal.
type principal struct {
	Name      string   `json:"Name"`
	Roles     []string `json:"Roles"`
	Mechanism string   `json:"Mechanism"`
	Delegated bool     `json:"Delegated"`
}
