package queues

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/client/admin"
)

// ACLs returns those of a grant, and those that make its principal a producer, a worker or an observer of some queues. A
// worker may also describe its queue. A name that ends with * is a prefix.
func ACLs(g admin.Grant, queues []string) ([]admin.ACL, error) {
	var grants []admin.Grant
	if len(g.Resources) > 0 || len(queues) == 0 {
		grants = append(grants, g)
	}
	for _, name := range queues {
		topic, group := admin.ParseResource(kmsg.ACLResourceTypeTopic, name), admin.ParseResource(kmsg.ACLResourceTypeGroup, name)
		for _, operation := range g.Operations {
			part := g
			switch operation {
			case "produce":
				part.Operations, part.Resources = []string{operation}, []admin.Resource{topic}
			case "consume", "describe":
				part.Operations, part.Resources = []string{operation, "describe-configs"}, []admin.Resource{topic, group}
			default:
				return nil, fmt.Errorf("a queue has no operation %s; use produce, consume or describe, or name its topic and its group", operation)
			}
			grants = append(grants, part)
		}
	}
	var all []admin.ACL
	for _, g := range grants {
		acls, err := g.ACLs()
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(acls, func(a admin.ACL) bool { return slices.Contains(all, a) })...)
	}
	return all, nil
}
