package admin

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// AddFeatures adds this broker's supported features and the cluster's finalized levels to an ApiVersions response
// (KIP-584).
//
// It leaves out the finalized level of a feature that this broker does not support. A metadata log adopted from Kafka
// has transaction.version and group.version, for example, and clients choose their protocol by those levels.
func (a *Admin) AddFeatures(resp *kmsg.ApiVersionsResponse) {
	im := a.images.Image()
	resp.FinalizedFeaturesEpoch = im.Version // as in Kafka: it only has to rise with each change
	for _, f := range meta.LocalBrokerInfo(im.Config).Features {
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			kmsg.ApiVersionsResponseSupportedFeature{Name: f.Name, MinVersion: f.Min, MaxVersion: f.Max})
		level := im.Features[f.Name]
		if f.Name == meta.LevelFeature {
			level = im.Level()
		}
		if level > 0 {
			resp.FinalizedFeatures = append(resp.FinalizedFeatures,
				kmsg.ApiVersionsResponseFinalizedFeature{Name: f.Name, MinVersionLevel: level, MaxVersionLevel: level})
		}
	}
}
