package placement

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/tools/client/admin"
	"millrace/tools/client/health"
)

// SetBalancing starts or cancels a balance.
func SetBalancing(ctx context.Context, client *kgo.Client, on bool) error {
	if on {
		return alterGoal(ctx, client, kadm.SetConfig, config.BalanceRequested, "true")
	}
	return alterGoal(ctx, client, kadm.DeleteConfig, config.BalanceRequested, "")
}

// SetDraining starts or cancels the drain of brokers.
func SetDraining(ctx context.Context, client *kgo.Client, on bool, brokers ...int32) error {
	return alterList(ctx, client, config.DrainingBrokers, on, brokers...)
}

// SetMaintenance begins or ends the maintenance of a broker.
func SetMaintenance(ctx context.Context, client *kgo.Client, on bool, broker int32) error {
	return alterList(ctx, client, config.MaintenanceBrokers, on, broker)
}

func alterList(ctx context.Context, client *kgo.Client, key string, add bool, brokers ...int32) error {
	var ids []string
	for _, id := range brokers {
		ids = append(ids, fmt.Sprint(id))
	}
	op := kadm.SubtractConfig
	if add {
		op = kadm.AppendConfig
	}
	return alterGoal(ctx, client, op, key, strings.Join(ids, ","))
}

// alterGoal changes a cluster-wide config.
func alterGoal(ctx context.Context, client *kgo.Client, op kadm.IncrementalOp, key, value string) error {
	responses, err := kadm.NewClient(client).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: key, Value: &value}})
	for _, r := range responses {
		err = cmp.Or(err, admin.WithMessage(r.Err, r.ErrMessage))
	}
	return err
}

// CheckNotVoter returns an error for a voter, which cannot be drained. The controller checks that too.
func CheckNotVoter(ctx context.Context, client *kgo.Client, id int32) error {
	isIt := func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool { return v.ReplicaID == id }
	if quorum := health.Quorum(ctx, client); quorum != nil && slices.ContainsFunc(quorum.CurrentVoters, isIt) {
		return fmt.Errorf("node %d is a voter of the metadata quorum; first run `millrace cluster voter remove %[1]d`", id)
	}
	return nil
}
