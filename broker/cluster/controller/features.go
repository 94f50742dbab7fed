package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
)

// The upgrade types of an UpdateFeatures request.
const (
	upgrade         = 1
	safeDowngrade   = 2
	unsafeDowngrade = 3
)

// UpdateFeatures handles the UpdateFeatures request (key 57, versions 0-2). As in Kafka 4, either all updates succeed or
// none does.
func (c *Controller) UpdateFeatures(client server.Client, req *kmsg.UpdateFeaturesRequest) *kmsg.UpdateFeaturesResponse {
	resp := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	var refused *apiError
	byVoters := c.checkVoterLevels(req)
	failed := c.commitFor(client, "update features", func(im *meta.Image) (changes []meta.Change) {
		changes, refused = featureChanges(im, req, byVoters)
		if req.ValidateOnly {
			return nil
		}
		return changes
	})
	failed = cmp.Or(failed, refused)
	resp.ErrorCode, resp.ErrorMessage = failed.result()
	if failed != nil {
		return resp
	}
	for _, u := range req.FeatureUpdates {
		resp.Results = append(resp.Results, kmsg.UpdateFeaturesResponseResult{Feature: u.Feature})
	}
	return resp
}

// lastUpdates returns the update that counts for each feature.
func lastUpdates(req *kmsg.UpdateFeaturesRequest) []kmsg.UpdateFeaturesRequestFeatureUpdate {
	return wire.LastOfEach(req.FeatureUpdates, func(u kmsg.UpdateFeaturesRequestFeatureUpdate) string { return u.Feature })
}

func featureChanges(im *meta.Image, req *kmsg.UpdateFeaturesRequest, byVoters string) (changes []meta.Change, _ *apiError) {
	for _, u := range lastUpdates(req) {
		if req.Version == 0 {
			u.UpgradeType = upgrade
			if u.AllowDowngrade {
				u.UpgradeType = safeDowngrade
			}
		}
		if reason := reasonAgainst(im, u, byVoters); reason != "" {
			return nil, errorf(kerr.InvalidUpdateVersion,
				"The update failed for all features since the following feature had an error: Invalid update version %d for feature %.100s. %s",
				u.MaxVersionLevel, u.Feature, reason)
		}
		if u.MaxVersionLevel != im.Finalized(u.Feature) {
			changes = append(changes, &meta.FeatureLevelRecord{Name: u.Feature, Level: u.MaxVersionLevel})
		}
	}
	return changes, nil
}

// reasonAgainst returns why an update is not allowed, or "".
func reasonAgainst(im *meta.Image, u kmsg.UpdateFeaturesRequestFeatureUpdate, byVoters string) string {
	level, current := u.MaxVersionLevel, im.Finalized(u.Feature)
	switch {
	case u.UpgradeType < upgrade || u.UpgradeType > unsafeDowngrade:
		return "The controller does not support the given upgrade type."
	case level < 0:
		return "A feature version cannot be less than 0."
	case u.Feature == meta.LevelFeature:
		if reason := reasonAgainstLevel(im, level, byVoters); reason != "" || level == current {
			return reason
		}
	}
	if reason := unsupported(meta.LocalBrokerInfo(im.Config).Features, u.Feature, level); reason != "" {
		return fmt.Sprintf("Local controller %d %s", im.NodeID, reason)
	}
	for _, n := range im.Brokers {
		if reason := unsupported(n.Features, u.Feature, level); reason != "" {
			return fmt.Sprintf("Broker %d %s", n.ID, reason)
		}
	}
	switch {
	case level < current && u.UpgradeType == upgrade:
		return "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."
	case level > current && u.UpgradeType != upgrade:
		return "Can't downgrade to a newer version."
	}
	return ""
}

// unsupported returns the end of a sentence about a node that does not support a feature level, or "". A node supports
// level 0 of a feature that it does not know.
func unsupported(known []meta.BrokerFeature, feature string, level int16) string {
	var f meta.BrokerFeature
	if i := slices.IndexFunc(known, func(f meta.BrokerFeature) bool { return f.Name == feature }); i >= 0 {
		f = known[i]
	}
	switch {
	case f.Min <= level && level <= f.Max:
		return ""
	case f.Max == 0:
		return "does not support this feature."
	case f.Min == f.Max:
		return "only supports versions " + strconv.Itoa(int(f.Min))
	}
	return fmt.Sprintf("only supports versions %d-%d", f.Min, f.Max)
}
