package api

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

type configList struct {
	Configs []admin.Config `json:"configs"`
	Notes   []string       `json:"notes,omitempty"`
}

// scope returns a client, and the group or the existing topic that the path names.
func (r *request) scope() (*admin.Client, admin.Scope, error) {
	var scope admin.Scope
	if r.PathValue("topic") != "" {
		scope.Topic = r.name("topic")
	} else {
		scope.Group = r.name("group")
	}
	client, err := r.sharedClient()
	if err == nil && scope.Topic != "" {
		_, err = records.LookUp(r.ctx, client, scope.Topic, 0) // the client would retry for an unknown topic
	}
	if err != nil {
		return nil, scope, err
	}
	return admin.New(client, timeout), scope, nil
}

func (a *api) listConfigs(r *request) (any, error) {
	client, scope, err := r.scope()
	if err != nil {
		return nil, err
	}
	configs, err := client.Configs(r.ctx, scope)
	return configList{Configs: configs}, err
}

func (a *api) alterConfigs(r *request) (any, error) {
	var body struct {
		Configs map[string]*string `json:"configs"`
		consent
	}
	a.readDocument(r, &body)
	var set, unset []string
	for _, name := range slices.Sorted(maps.Keys(body.Configs)) {
		switch value := body.Configs[name]; {
		case len(name)+len(*cmp.Or(value, new(""))) > math.MaxInt16:
			r.refuse("the config %.40q is too long", name)
		case value == nil:
			unset = append(unset, name)
		default:
			set = append(set, name+"="+*value)
		}
	}
	client, scope, err := r.scope()
	if err != nil {
		return nil, err
	}
	changes, err := scope.ParseChanges(set, unset)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	own, err := r.ownClient() // the reviews read records, and wait for leaders
	var notes []string
	if err == nil {
		err = queues.AlterConfigs(r.ctx, own, client, admin.Alteration{Scope: scope, Changes: changes}, body.reviews(r.ctx, own, &notes))
	}
	if err != nil {
		return nil, err
	}
	configs, err := client.Configs(r.ctx, scope)
	return configList{configs, notes}, err
}
