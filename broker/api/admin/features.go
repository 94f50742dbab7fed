package admin

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// AddFeatures adds this broker's supported features and the cluster's finalized levels to an ApiVersions response
// (KIP-584).
//
// It leaves out the finalized level of a feature that this broker does not support. A metadata log adopted from Kafka
// has eligible.leader.replicas.version, for example.
func (a *Admin) AddFeatures(resp *kmsg.ApiVersionsResponse) {
	im := a.image()
	resp.FinalizedFeaturesEpoch = im.Version // as in Kafka: it only has to rise with each change
	for _, f := range meta.LocalBrokerInfo(im.Config).Features {
		if f.Min > 0 || resp.Version >= 4 { // older clients cannot parse a minimum of 0 (KAFKA-17011)
			resp.SupportedFeatures = append(resp.SupportedFeatures,
				kmsg.ApiVersionsResponseSupportedFeature{Name: f.Name, MinVersion: f.Min, MaxVersion: f.Max})
		}
		if level := im.Finalized(f.Name); level > 0 {
			resp.FinalizedFeatures = append(resp.FinalizedFeatures,
				kmsg.ApiVersionsResponseFinalizedFeature{Name: f.Name, MinVersionLevel: level, MaxVersionLevel: level})
		}
	}
}
