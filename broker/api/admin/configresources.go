package admin

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// listed holds the resource types that ListConfigResources supports, in response order.
var listed = []meta.ResourceType{
	meta.GroupResource, meta.ClientMetricsResource, meta.BrokerLoggerResource, meta.BrokerResource, meta.TopicResource,
}

// ListConfigResources handles the ListConfigResources request (key 74, versions 0-1), which lists the resources that
// have configs. Version 0 lists only client metrics subscriptions.
func (a *Admin) ListConfigResources(_ server.Client, req *kmsg.ListConfigResourcesRequest) *kmsg.ListConfigResourcesResponse {
	im := a.image()
	resp := req.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	wanted := req.ResourceTypes // all, if empty
	if req.Version == 0 {
		wanted = []int8{int8(meta.ClientMetricsResource)}
	}
	if slices.ContainsFunc(wanted, func(t int8) bool { return !slices.Contains(listed, meta.ResourceType(t)) }) {
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		return resp
	}
	for _, t := range listed {
		if len(wanted) > 0 && !slices.Contains(wanted, int8(t)) {
			continue
		}
		for _, name := range resourceNames(im, t) {
			out := kmsg.NewListConfigResourcesResponseConfigResource()
			out.Name, out.Type = name, int8(t)
			resp.ConfigResources = append(resp.ConfigResources, out)
		}
	}
	return resp
}

// resourceNames returns the resources of one type. All topics and brokers are listed, but other resources only if they
// have overrides.
func resourceNames(im *meta.Image, of meta.ResourceType) []string {
	var names []string
	switch of {
	case meta.TopicResource:
		for _, t := range im.Topics() {
			names = append(names, t.Name)
		}
	case meta.BrokerResource, meta.BrokerLoggerResource:
		for _, b := range im.Brokers {
			names = append(names, strconv.Itoa(int(b.ID)))
		}
	default:
		return im.Resources(of)
	}
	return names
}
