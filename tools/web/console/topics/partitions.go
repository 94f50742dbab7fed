package topics

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"

	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/tiering"
	"millrace/tools/web/console/ui"
)

type partitionsPage struct {
	ui.Sorted[partitionRow]
	MaxBytes   int64
	Outdated   bool
	Tier       *tiers.Partition // the totals; nil unless the topic is tiered
	Unanswered int              // the partitions that the totals lack
}

type partitionRow struct {
	partitionFigures
	Partition, Leader int32
	Replicas          []replica
	Health            health
	Tier              *tiers.Partition // nil if its leader has not answered
}

type replica struct {
	Broker int32
	InSync bool
}

// tier returns unknown figures if the leader has not answered.
func (p partitionRow) tier() tiers.Partition {
	return *cmp.Or(p.Tier, &tiers.Partition{LocalStart: unknown, RemoteBytes: unknown, LagBytes: unknown})
}

var partitionTable = ui.Table[partitionRow]{
	Text:  func(p partitionRow) string { return strconv.Itoa(int(p.Partition)) + " " + p.Health.Text },
	Order: "partition",
	Columns: ui.Columns[partitionRow]{
		"partition":   func(p partitionRow) any { return p.Partition },
		"health":      func(p partitionRow) any { return p.Health.Text },
		"leader":      func(p partitionRow) any { return p.Leader },
		"replicas":    func(p partitionRow) any { return p.Replicas },
		"start":       func(p partitionRow) any { return p.Start },
		"end":         func(p partitionRow) any { return p.End },
		"records":     func(p partitionRow) any { return p.Records },
		"size":        func(p partitionRow) any { return p.Bytes },
		"local-start": func(p partitionRow) any { return p.tier().LocalStart },
		"remote-size": func(p partitionRow) any { return p.tier().RemoteBytes },
		"upload-lag":  func(p partitionRow) any { return p.tier().LagBytes },
	},
}

func showPartitions(r *ui.Request, t topic) (ui.Response, error) {
	f, data := readFigures(r, &t), partitionsPage{MaxBytes: 1, Outdated: t.outdated}
	tier := readTier(r, t.Name)
	if tier.Tiered {
		data.Tier = new(tiering.Total(tier))
		data.Unanswered = len(t.Partitions) - len(tier.Partitions)
	}
	answered := tiering.ByIndex(tier)
	for _, p := range t.Partitions {
		row := partitionRow{partitionFigures: f.of(t.Name, p.Partition), Partition: p.Partition, Leader: p.Leader, Health: t.healthOf(p), Tier: answered[p.Partition]}
		for _, broker := range p.Replicas {
			row.Replicas = append(row.Replicas, replica{broker, slices.Contains(p.ISR, broker)})
		}
		data.Rows, data.MaxBytes = append(data.Rows, row), max(data.MaxBytes, row.Bytes)
	}
	data.Rows, data.List = partitionTable.Page(r, data.Rows)
	page := t.page("Partitions", "partitions.html", http.StatusOK, data)
	page.Live = []string{"topic-header", "tier", "results"}
	return page, nil
}
