package broker

import (
	"regexp"

	"millrace/broker/admin"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// validSoftware matches the client software names and versions that KIP-511 allows.
var validSoftware = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// apiVersions handles ApiVersions by advertising the API table and the features.
func (d *dispatcher) apiVersions(r *server.Request, req *kmsg.ApiVersionsRequest, features *admin.Admin) *kmsg.ApiVersionsResponse {
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	if req.Version >= 3 {
		if !validSoftware.MatchString(req.ClientSoftwareName) || !validSoftware.MatchString(req.ClientSoftwareVersion) {
			resp.ErrorCode = kerr.InvalidRequest.Code
			return resp
		}
		r.Conn.SetSoftware(req.ClientSoftwareName, req.ClientSoftwareVersion)
	}
	if code := d.checkTarget(req); code != 0 {
		resp.ErrorCode = code
		return resp
	}
	for _, a := range d.apis {
		if a != nil {
			resp.ApiKeys = append(resp.ApiKeys, a.advertised())
		}
	}
	features.AddFeatures(resp)
	return resp
}

// checkTarget returns an error code if the client meant to reach another cluster or node (v5, KIP-1242), as happens
// when an address is reassigned.
func (d *dispatcher) checkTarget(req *kmsg.ApiVersionsRequest) int16 {
	switch {
	case req.Version < 5 || req.ClusterID == nil && req.NodeID == -1:
		return 0
	case req.ClusterID == nil || req.NodeID == -1:
		return kerr.InvalidRequest.Code
	case *req.ClusterID != d.clusterID || req.NodeID != d.nodeID:
		return kerr.RebootstrapRequired.Code
	}
	return 0
}

// advertised returns the version range for ApiVersions. Produce is advertised from version 0 although 3 is the lowest
// supported, because librdkafka otherwise assumes that the broker lacks compression (KAFKA-18659).
func (a *api) advertised() kmsg.ApiVersionsResponseApiKey {
	k := kmsg.NewApiVersionsResponseApiKey()
	k.ApiKey, k.MinVersion, k.MaxVersion = a.key, a.min, a.max
	if a.key == kmsg.Produce.Int16() {
		k.MinVersion = 0
	}
	return k
}

// unsupportedAPIVersions returns the response to an unknown version of ApiVersions: version 0, with the supported
// range.
func unsupportedAPIVersions(a *api) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{a.advertised()}
	return resp
}
