package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
	"millrace/tools/client/records"
)

// versionAttempts is how many brokers Versions tries.
const versionAttempts = 8

// Versions returns the API versions and the features of any broker. franz-go may choose a seed that is down, and does not try
// another for this request.
func Versions(ctx context.Context, client kmsg.Requestor) (resp *kmsg.ApiVersionsResponse, err error) {
	for range versionAttempts {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "millrace", "1"
		if resp, err = req.RequestWith(ctx, client); !records.IsTemporary(err) || ctx.Err() != nil {
			break
		}
	}
	return resp, err
}

// FeatureLevel returns the level that one broker knows, or 0 if the broker lacks the feature.
func FeatureLevel(ctx context.Context, client *kgo.Client, name string) (int16, error) {
	resp, err := Checked(Versions(ctx, client))
	if err != nil {
		return 0, fmt.Errorf("read the feature level: %w", err)
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == name {
			return f.MaxVersionLevel, nil
		}
	}
	return 0, nil
}

// SetFeatureLevel raises or lowers the level of a feature.
func (c *Client) SetFeatureLevel(ctx context.Context, name string, from, to int16, validateOnly bool) error {
	const upgrade, safeDowngrade = 1, 2
	verb, kind := "raise", int8(upgrade)
	if to < from {
		verb, kind = "lower", safeDowngrade
	}
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.ValidateOnly = int32(c.timeout.Milliseconds()), validateOnly
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: name, MaxVersionLevel: to, UpgradeType: kind}}
	_, err := Checked(req.RequestWith(ctx, c.kafka))
	if refusal, ok := errors.AsType[*wire.Error](err); ok { // Kafka's wording begins with two sentences that say nothing new
		if _, reason, found := strings.Cut(refusal.Message, name+". "); found {
			refusal.Message = reason
		}
	}
	if err != nil {
		return fmt.Errorf("cannot %s the feature level to %d: %w", verb, to, err)
	}
	return nil
}

// Mechanisms asks for a SASL mechanism without a name. The refusal lists the listener's mechanisms.
func Mechanisms(ctx context.Context, broker kmsg.Requestor) ([]string, error) {
	resp, err := kmsg.NewPtrSASLHandshakeRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	return slices.Sorted(slices.Values(resp.SupportedMechanisms)), nil
}

// DescribeCluster returns the registered brokers, including fenced ones, in the order of their IDs.
func DescribeCluster(ctx context.Context, from kmsg.Requestor) (*kmsg.DescribeClusterResponse, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := Checked(req.RequestWith(ctx, from))
	if err != nil {
		return nil, fmt.Errorf("list the brokers: %w", err)
	}
	slices.SortFunc(resp.Brokers, func(a, b describedBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return resp, nil
}

// LiveBrokers returns the brokers that clients are told of, in the order of their IDs. kadm would also fetch every topic.
func LiveBrokers(ctx context.Context, from kmsg.Requestor) (clusterID string, _ []kmsg.MetadataResponseBroker, _ error) {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, from)
	if err != nil {
		return "", nil, err
	}
	slices.SortFunc(resp.Brokers, func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return *cmp.Or(resp.ClusterID, new("")), resp.Brokers, nil
}

// BrokerIDs returns the IDs of LiveBrokers.
func BrokerIDs(ctx context.Context, from kmsg.Requestor) (ids []int32, _ error) {
	_, brokers, err := LiveBrokers(ctx, from)
	for _, b := range brokers {
		ids = append(ids, b.NodeID)
	}
	return ids, err
}

// UnregisterBroker removes a broker of Apache Kafka, which has no drain.
func (c *Client) UnregisterBroker(ctx context.Context, id int32) error {
	_, err := Checked((&kmsg.UnregisterBrokerRequest{BrokerID: id}).RequestWith(ctx, c.kafka))
	return err
}
