package audit

import (
	"cmp"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func updateFeatures(req *kmsg.UpdateFeaturesRequest, resp *kmsg.UpdateFeaturesResponse, add func(Resource)) {
	codes := make(map[string]int16)
	for _, r := range resp.Results {
		codes[r.Feature] = r.ErrorCode
	}
	for _, u := range req.FeatureUpdates {
		add(result(feature, u.Feature, cmp.Or(resp.ErrorCode, codes[u.Feature]), "level=%d", u.MaxVersionLevel))
	}
}

func nodeResult(id int32, code int16) Resource {
	return result(node, strconv.Itoa(int(id)), code, "")
}

func unregisterBroker(req *kmsg.UnregisterBrokerRequest, resp *kmsg.UnregisterBrokerResponse, add func(Resource)) {
	add(nodeResult(req.BrokerID, resp.ErrorCode))
}

func unregisterController(req *kmsg.UnregisterControllerRequest, resp *kmsg.UnregisterControllerResponse, add func(Resource)) {
	add(nodeResult(req.ControllerID, resp.ErrorCode))
}

func addVoter(req *kmsg.AddRaftVoterRequest, resp *kmsg.AddRaftVoterResponse, add func(Resource)) {
	add(nodeResult(req.VoterID, resp.ErrorCode))
}

func removeVoter(req *kmsg.RemoveRaftVoterRequest, resp *kmsg.RemoveRaftVoterResponse, add func(Resource)) {
	add(nodeResult(req.VoterID, resp.ErrorCode))
}
