package metrics

import (
	"testing"

	"millrace/replication"
)

func TestAScrapeVisitsThePartitionsOnce(t *testing.T) {
	visits := 0
	rows := OncePerScrape(func() replication.Stats {
		visits++
		return replication.Stats{Leaders: visits, Followers: visits}
	}, replicationMetrics)
	for scrape := 1; scrape <= 2; scrape++ {
		for _, m := range rows {
			m.Read(func(value float64, _ ...string) {
				if m.Name == "replication_followers" && value != float64(scrape) {
					t.Errorf("scrape %d has the value of visit %v", scrape, value)
				}
			})
		}
	}
	if visits != 2 {
		t.Errorf("%d visits in 2 scrapes", visits)
	}
}
