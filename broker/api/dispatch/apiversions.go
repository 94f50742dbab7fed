package dispatch

import (
	"regexp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
)

// validSoftware matches the client software names and versions that KIP-511 allows.
var validSoftware = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// APIVersions returns the handler of ApiVersions, which advertises the API table and what addFeatures adds.
func (d *Dispatcher) APIVersions(addFeatures func(*kmsg.ApiVersionsResponse)) func(*server.Request, kmsg.Request, func(kmsg.Response)) {
	return func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
		reply(d.apiVersions(r, req.(*kmsg.ApiVersionsRequest), addFeatures))
	}
}

func (d *Dispatcher) apiVersions(r *server.Request, req *kmsg.ApiVersionsRequest, addFeatures func(*kmsg.ApiVersionsResponse)) *kmsg.ApiVersionsResponse {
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
	addFeatures(resp)
	return resp
}

// checkTarget returns an error code if the client meant to reach another cluster or node (v5, KIP-1242), as happens
// when an address is reassigned.
func (d *Dispatcher) checkTarget(req *kmsg.ApiVersionsRequest) int16 {
	switch {
	case req.Version < 5 || req.ClusterID == nil && req.NodeID == -1:
		return 0
	case req.ClusterID == nil || req.NodeID == -1:
		return kerr.InvalidRequest.Code
	case *req.ClusterID != d.ClusterID || req.NodeID != d.NodeID:
		return kerr.RebootstrapRequired.Code
	}
	return 0
}

// advertised returns the version range for ApiVersions. Produce is advertised from version 0 although 3 is the lowest
// supported, because librdkafka otherwise assumes that the broker lacks compression (KAFKA-18659).
func (a *API) advertised() kmsg.ApiVersionsResponseApiKey {
	k := kmsg.ApiVersionsResponseApiKey{ApiKey: a.Key, MinVersion: a.Min, MaxVersion: a.Max}
	if a.Key == kmsg.Produce.Int16() {
		k.MinVersion = 0
	}
	return k
}

// unsupportedAPIVersions returns the response to an unknown version of ApiVersions: version 0, with the supported
// range.
func unsupportedAPIVersions(a *API) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{a.advertised()}
	return resp
}
