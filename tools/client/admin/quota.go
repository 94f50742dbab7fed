package admin

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/tools/client/display"
)

// QuotaKind is one of Kafka's quotas.
type QuotaKind struct {
	Name  string
	Key   string // Kafka's name
	Unit  string
	Usage string // with the placeholder of the value in backquotes
}

// bytesPerSecond is the unit of the quotas whose values are sizes.
const bytesPerSecond = "B/s"

// QuotaKinds are all quotas.
var QuotaKinds = []QuotaKind{
	{"produce", "producer_byte_rate", bytesPerSecond, "the `SIZE` that may be produced in a second"},
	{"consume", "consumer_byte_rate", bytesPerSecond, "the `SIZE` that may be fetched in a second"},
	{"request-time", "request_percentage", "%", "the `PERCENT` of one core that requests may use"},
	{"mutations", "controller_mutation_rate", "/s", "the `NUMBER` of partitions that may be created or deleted in a second"},
	{"connections", "connection_creation_rate", "/s", "the `NUMBER` of connections that an address may open in a second"},
}

// Parse returns the value of a text such as 10MiB/s or 50%. ok is false unless it is a number above zero.
func (k QuotaKind) Parse(text string) (value float64, ok bool) {
	number := strings.TrimSuffix(strings.TrimSuffix(text, "/s"), "%")
	if k.Unit == bytesPerSecond {
		bytes, err := config.ParseSize(number)
		return float64(bytes), err == nil && bytes > 0
	}
	value, err := strconv.ParseFloat(number, 64)
	return value, err == nil && value > 0 && !math.IsInf(value, 0)
}

// Format returns a value with its unit.
func (k QuotaKind) Format(value float64) string {
	if k.Unit == bytesPerSecond {
		return display.Size(value).String() + "/s"
	}
	return strconv.FormatFloat(value, 'f', -1, 64) + k.Unit
}

// Expected describes the texts that Parse accepts.
func (k QuotaKind) Expected() string {
	return strings.ToLower(strings.ReplaceAll(k.Usage, "`", "")) + ", above zero"
}

// EntityTypes are the types of the parts of an Entity.
var EntityTypes = []string{"user", "client-id", "ip"}

// Entity is the clients to which a quota applies. It maps types to names. The name of a default is nil.
type Entity map[string]*string

// Set adds a part. The name * stands for the default, and \* for the name that is an asterisk.
func (e Entity) Set(kind, name string) {
	switch {
	case name == "*":
		e[kind] = nil
	case needsEscape(name):
		e[kind] = new(name[1:])
	default:
		e[kind] = &name
	}
}

// needsEscape reports whether a name is an asterisk after any number of backslashes.
func needsEscape(name string) bool { return strings.TrimLeft(name, `\`) == "*" }

// Name is the inverse of Set. It returns "" if the entity has no such part.
func (e Entity) Name(kind string) string {
	switch name, ok := e[kind]; {
	case !ok:
		return ""
	case name == nil:
		return "*"
	case needsEscape(*name):
		return `\` + *name
	default:
		return *name
	}
}

// String returns the entity as the command line takes it.
func (e Entity) String() string {
	var parts []string
	for _, kind := range EntityTypes {
		if _, ok := e[kind]; ok {
			parts = append(parts, kind+"="+e.Name(kind))
		}
	}
	return strings.Join(parts, " ")
}

// Quota is the limits of one entity, under Kafka's names.
type Quota struct {
	Entity Entity             `json:"entity"`
	Limits map[string]float64 `json:"limits"`
}

// Quotas returns all quotas, sorted by entity.
func (c *Client) Quotas(ctx context.Context) ([]Quota, error) {
	return describeQuotas(ctx, Seed(c.kafka))
}

func describeQuotas(ctx context.Context, broker kmsg.Requestor) ([]Quota, error) {
	resp, err := Checked(kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, broker))
	if err != nil {
		return nil, fmt.Errorf("list quotas: %w", err)
	}
	quotas := []Quota{}
	for _, e := range resp.Entries {
		q := Quota{Entity{}, map[string]float64{}}
		for _, c := range e.Entity {
			q.Entity[c.Type] = c.Name
		}
		for _, v := range e.Values {
			q.Limits[v.Key] = v.Value
		}
		quotas = append(quotas, q)
	}
	slices.SortFunc(quotas, func(a, b Quota) int { return strings.Compare(a.Entity.String(), b.Entity.String()) })
	return quotas, nil
}

// Quota returns a quota without limits if the entity has none.
func (c *Client) Quota(ctx context.Context, entity Entity) (Quota, error) {
	return describeQuota(ctx, Seed(c.kafka), entity)
}

func describeQuota(ctx context.Context, broker kmsg.Requestor, entity Entity) (Quota, error) {
	quotas, err := describeQuotas(ctx, broker)
	if i := slices.IndexFunc(quotas, func(q Quota) bool { return q.Entity.String() == entity.String() }); i >= 0 {
		return quotas[i], nil
	}
	return Quota{entity, map[string]float64{}}, err
}

// ValidateQuota returns the error that AlterQuota would have.
func (c *Client) ValidateQuota(ctx context.Context, entity Entity, changes []kadm.AlterClientQuotaOp) error {
	return c.sendQuota(ctx, c.admin.ValidateAlterClientQuotas, entity, changes)
}

func (c *Client) sendQuota(ctx context.Context, send func(context.Context, []kadm.AlterClientQuotaEntry) (kadm.AlteredClientQuotas, error),
	entity Entity, changes []kadm.AlterClientQuotaOp) error {
	entry := kadm.AlterClientQuotaEntry{Ops: changes}
	for kind, name := range entity {
		entry.Entity = append(entry.Entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: name})
	}
	err := c.Retry(ctx, func() error {
		results, err := send(ctx, []kadm.AlterClientQuotaEntry{entry})
		for _, r := range results {
			err = WithMessage(r.Err, r.ErrMessage)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("change the quota of %s: %w", entity, err)
	}
	return nil
}

// AlterQuota applies changes to the cluster, and to q, which holds the entity's present limits.
func (c *Client) AlterQuota(ctx context.Context, q Quota, changes []kadm.AlterClientQuotaOp) error {
	if err := c.sendQuota(ctx, c.admin.AlterClientQuotas, q.Entity, changes); err != nil {
		return err
	}
	for _, change := range changes {
		q.Limits[change.Key] = change.Value
		if change.Remove {
			delete(q.Limits, change.Key)
		}
	}
	c.awaitBrokers(ctx, func(ctx context.Context, broker kmsg.Requestor) (bool, error) {
		known, err := describeQuota(ctx, broker, q.Entity)
		return maps.Equal(known.Limits, q.Limits), err
	})
	return nil
}

// DeleteQuota removes the limits that q holds.
func (c *Client) DeleteQuota(ctx context.Context, q Quota) error {
	var changes []kadm.AlterClientQuotaOp
	for key := range q.Limits {
		changes = append(changes, kadm.AlterClientQuotaOp{Key: key, Remove: true})
	}
	return c.AlterQuota(ctx, q, changes)
}
