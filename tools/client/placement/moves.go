package placement

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/health"
)

// partitionsPerRequest is below the 10,000 records that one request may make Kafka's controller write.
const partitionsPerRequest = 5000

// Start starts all moves of a plan as plain reassignments.
func (p *State) Start(ctx context.Context, client *kgo.Client, plan balance.Plan) error {
	if err := p.chooseLogDirs(ctx, client, plan); err != nil {
		return err
	}
	for moves := range slices.Chunk(plan, partitionsPerRequest) {
		var req kadm.AlterPartitionAssignmentsReq
		for _, m := range moves {
			if m.Reassigns() {
				req.Assign(m.Topic, m.Index, balance.BrokerIDs(m.To))
			}
		}
		if err := alterAssignments(ctx, client, req); err != nil {
			return fmt.Errorf("start the moves: %w", err)
		}
	}
	return nil
}

func (p *State) chooseLogDirs(ctx context.Context, client *kgo.Client, plan balance.Plan) error {
	for broker, req := range balance.LogDirRequests(p.Cluster, plan) {
		resp, err := client.Broker(int(broker)).RetriableRequest(ctx, req)
		if err != nil {
			return fmt.Errorf("choose the log dirs on broker %d: %w", broker, err)
		}
		for _, t := range resp.(*kmsg.AlterReplicaLogDirsResponse).Topics {
			for _, r := range t.Partitions {
				// A broker remembers the log dir of a replica that it does not have yet, but answers with one of these errors.
				if err := kerr.ErrorForCode(r.ErrorCode); err != nil && err != kerr.ReplicaNotAvailable && err != kerr.UnknownTopicOrPartition {
					return fmt.Errorf("choose the log dir of %s-%d on broker %d: %w", t.Topic, r.Partition, broker, err)
				}
			}
		}
	}
	return nil
}

// alterAssignments does not count it as an error that a move has ended before its cancellation.
func alterAssignments(ctx context.Context, client *kgo.Client, req kadm.AlterPartitionAssignmentsReq) error {
	responses, err := kadm.NewClient(client).AlterPartitionAssignments(ctx, req)
	for _, r := range responses.Sorted() {
		if r.Err != kerr.NoReassignmentInProgress {
			err = cmp.Or(err, admin.WithMessage(r.Err, r.ErrMessage))
		}
	}
	return err
}

// Move is a move in progress.
type Move struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	From      []int32      `json:"from"`
	To        []int32      `json:"to"`
	Bytes     display.Size `json:"bytes"` // of one replica
	Remaining display.Size `json:"bytes_to_copy"`
	Dirs      []DirMove    `json:"log_dirs,omitempty"`

	reassigns bool
	leader    int32
}

// DirMove is the move of a replica between two log dirs of its broker.
type DirMove struct {
	Broker int32  `json:"broker"`
	From   string `json:"from"`
	To     string `json:"to"`
}

// Moves returns the moves in progress of the chosen partitions.
func (p *State) Moves(chosen Selection) []Move {
	moves, dirs := []Move{}, p.dirMoves()
	for _, q := range p.Selected(func(q *balance.Partition) bool { return q.Moving() && chosen(q) }) {
		from, to := q.Original(), balance.BrokerIDs(q.Replicas)
		moves = append(moves, Move{
			q.Topic, q.Index, from, to, display.Size(q.Bytes), display.Size(q.BytesToCopy), dirs[q.PartitionID], len(q.Adding)+len(q.Removing) > 0, q.Leader,
		})
	}
	return moves
}

func (p *State) dirMoves() map[balance.PartitionID][]DirMove {
	moves := map[balance.PartitionID][]DirMove{}
	for _, b := range p.Brokers {
		if p.logDirs[b.ID] == nil {
			continue
		}
		dirs := p.logDirs[b.ID].Dirs
		current, future := maps.Collect(health.LogsIn(dirs, false)), maps.Collect(health.LogsIn(dirs, true))
		for id, to := range future {
			moves[id] = append(moves[id], DirMove{b.ID, current[id], to})
		}
	}
	return moves
}

// Cancel returns partitions to the brokers and log dirs that they had before their moves. It cancels as many as it can.
func (p *State) Cancel(ctx context.Context, client *kgo.Client, moves []Move) (err error) {
	for some := range slices.Chunk(moves, partitionsPerRequest) {
		var req kadm.AlterPartitionAssignmentsReq
		var back balance.Plan
		for _, m := range some {
			if m.reassigns {
				req.CancelAssign(m.Topic, m.Partition)
			}
			for _, d := range m.Dirs { // naming the present log dir cancels the move
				back = append(back, balance.Move{
					PartitionID: balance.PartitionID{Topic: m.Topic, Index: m.Partition},
					From:        []balance.Replica{{Broker: d.Broker, Dir: d.To}}, To: []balance.Replica{{Broker: d.Broker, Dir: d.From}},
				})
			}
		}
		err = cmp.Or(err, alterAssignments(ctx, client, req), p.chooseLogDirs(ctx, client, back))
	}
	return err
}

// Reorders returns a note if the cancellation of moves makes a broker the preferred leader of a partition that another one leads, or "".
// As in Kafka, the metadata does not keep the order of the replicas from before a move.
func Reorders(moves []Move) string {
	changed := slices.DeleteFunc(slices.Clone(moves), func(m Move) bool { return !m.reassigns || slices.Index(m.From, m.leader) < 1 })
	if len(changed) == 0 {
		return ""
	}
	m := changed[0]
	order := fmt.Sprint(m.leader)
	for _, id := range m.From {
		if id != m.leader {
			order += fmt.Sprint(",", id)
		}
	}
	note := fmt.Sprintf("After the cancellation, %s-%d prefers broker %d as its leader. "+
		"To keep broker %d, run `millrace cluster move %[1]s --partition %[2]d --to %[5]s`.", m.Topic, m.Partition, m.From[0], m.leader, order)
	if len(changed) > 1 {
		note += fmt.Sprintf(" Another leader is preferred in %s too.", display.Plural(len(changed)-1, "other partition"))
	}
	return note
}

// Restarts says why the controller may start a cancelled move again, or returns "".
func (p *State) Restarts() string {
	if i := slices.IndexFunc(p.Brokers, func(b balance.Broker) bool { return b.Mode == balance.Draining }); i >= 0 {
		return fmt.Sprintf("Broker %d is being drained, so the controller starts further moves. `millrace cluster drain %[1]d --cancel` ends that.", p.Brokers[i].ID)
	}
	if p.Balancing {
		return "A balance is in progress, so the controller starts further moves. `millrace cluster balance --cancel` ends it."
	}
	return ""
}
