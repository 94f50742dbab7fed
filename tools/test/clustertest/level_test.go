package clustertest

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

func transactionVersion(n *Node) int16 {
	req := &kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "test", ClientSoftwareVersion: "1"}
	for _, f := range n.Do(req).(*kmsg.ApiVersionsResponse).FinalizedFeatures {
		if f.Name == meta.TransactionFeature {
			return f.MaxVersionLevel
		}
	}
	return 0
}

func TestTransactionsAreRefusedUntilTheLevelIsRaised(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{FeatureLevel: meta.LevelGrowth})
	n := c.Node(1)
	found := n.Do(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: 1, CoordinatorKey: "billing-1"}).(*kmsg.FindCoordinatorResponse)
	if found.ErrorCode != kerr.TransactionalIDAuthorizationFailed.Code || !strings.Contains(*found.ErrorMessage, "millrace cluster upgrade") {
		t.Errorf("FindCoordinator: error %d, %q", found.ErrorCode, *found.ErrorMessage)
	}
	if !n.Logged("refused a transactional producer", "transactional_id=billing-1", "millrace cluster upgrade") {
		t.Error("the refusal was not logged")
	}
	if v := transactionVersion(n); v != 0 {
		t.Errorf("transaction.version is %d", v)
	}

	update := &kmsg.UpdateFeaturesRequest{Version: 1, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: meta.LevelFeature, MaxVersionLevel: meta.LevelTransactions, UpgradeType: 1},
	}}
	c.Await("the level is raised", func() bool { return n.Do(update).(*kmsg.UpdateFeaturesResponse).ErrorCode == 0 })
	for _, n := range c.Brokers {
		c.Await("transaction.version is 2", func() bool { return transactionVersion(n) == 2 })
	}

	commitOnAllBrokers(t, c)
}
