package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

type describedGroup struct {
	Group       string           `json:"group"`
	State       string           `json:"state"`
	Coordinator int32            `json:"coordinator"`
	Lag         optional         `json:"lag"`
	Members     []groupMember    `json:"members"`
	Partitions  []groupPartition `json:"partitions"`
}

type groupMember struct {
	ID     string `json:"id"`
	Client string `json:"client_id"`
	Host   string `json:"host"`
}

type groupPartition struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Committed optional `json:"committed_offset"`
	End       optional `json:"end_offset"`
	Lag       optional `json:"lag"`
	Member    string   `json:"member,omitempty"`
}

func groupDescribeCommand() *cobra.Command {
	return online(&cobra.Command{
		Use:               "describe GROUP",
		Short:             "Show a group's members, offsets and lag",
		Example:           "  millrace group describe billing",
		Args:              arguments(1, 1),
		ValidArgsFunction: complete(1, (*session).groupNames),
	}, describeGroup)
}

func describeGroup(s *session, args []string) error {
	g, err := s.group(args[0])
	if err != nil {
		return err
	}
	d := describedGroup{g.Group, g.State, g.Coordinator.NodeID, totalLag(g), []groupMember{}, []groupPartition{}}
	for _, m := range g.Members {
		d.Members = append(d.Members, groupMember{m.MemberID, m.ClientID, strings.TrimPrefix(m.ClientHost, "/")})
	}
	for _, l := range g.Lag.Sorted() {
		p := groupPartition{Topic: l.Topic, Partition: l.Partition, Committed: optional(l.Commit.At), End: none, Lag: optional(l.Lag)}
		if l.End.Err == nil {
			p.End = optional(l.End.Offset)
		}
		if l.Member != nil {
			p.Member = l.Member.MemberID
		}
		d.Partitions = append(d.Partitions, p)
	}
	return s.show(d, func() { d.print(s) })
}

func (d describedGroup) print(s *session) {
	t := s.table("GROUP", "STATE", "COORDINATOR", "MEMBERS", "LAG")
	t.row(d.Group, d.State, d.Coordinator, len(d.Members), d.Lag)
	t.flush()
	if len(d.Members) > 0 {
		s.printf("")
		t = s.table("MEMBER", "CLIENT", "HOST")
		for _, m := range d.Members {
			t.row(m.ID, m.Client, m.Host)
		}
		t.flush()
	}
	if len(d.Partitions) > 0 {
		s.printf("")
		t = s.table("TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER")
		for _, p := range d.Partitions {
			t.row(p.Topic, p.Partition, p.Committed, p.End, p.Lag, p.Member)
		}
		t.flush()
	}
}
