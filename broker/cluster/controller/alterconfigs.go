package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// AlterConfigs handles the AlterConfigs request (key 33, versions 0-2), which replaces all overrides of a resource.
func (c *Controller) AlterConfigs(client server.Client, req *kmsg.AlterConfigsRequest) *kmsg.AlterConfigsResponse {
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	var alterations []*alteration
	for _, r := range req.Resources {
		a := &alteration{resource: meta.Resource{Type: meta.ResourceType(r.ResourceType), Name: r.ResourceName}, replace: true}
		for _, cfg := range r.Configs {
			a.ops = append(a.ops, configOp{cfg.Name, kmsg.IncrementalAlterConfigOpSet, cfg.Value})
		}
		alterations = append(alterations, a)
	}
	c.alter(client, alterations, req.ValidateOnly)
	for i, a := range alterations {
		out := kmsg.NewAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = req.Resources[i].ResourceType, req.Resources[i].ResourceName
		out.ErrorCode, out.ErrorMessage = a.err.result()
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// IncrementalAlterConfigs handles the IncrementalAlterConfigs request (key 44, versions 0-1), which sets, deletes,
// appends to or subtracts from individual overrides.
func (c *Controller) IncrementalAlterConfigs(client server.Client, req *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	var alterations []*alteration
	for _, r := range req.Resources {
		a := &alteration{resource: meta.Resource{Type: meta.ResourceType(r.ResourceType), Name: r.ResourceName}}
		for _, cfg := range r.Configs {
			a.ops = append(a.ops, configOp{cfg.Name, cfg.Op, cfg.Value})
		}
		alterations = append(alterations, a)
	}
	c.alter(client, alterations, req.ValidateOnly)
	for i, a := range alterations {
		out := kmsg.NewIncrementalAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = req.Resources[i].ResourceType, req.Resources[i].ResourceName
		out.ErrorCode, out.ErrorMessage = a.err.result()
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}
