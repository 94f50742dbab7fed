package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/config"
	"millrace/broker/extension/mirrors"
	"millrace/broker/meta"
	"millrace/broker/mirror/link"
	"millrace/broker/mirror/source"
)

// takeLease must precede the look at which topics are read-only already. The caller must call release after thaw.
func (p *promotion) takeLease() (release func()) {
	if !p.link.SourceIsMillrace || p.DryRun {
		return func() {}
	}
	s := p.service
	self, _ := s.Image().Broker(s.Image().NodeID)
	lease := link.Lease{
		Token: meta.NewID().String(), Broker: self.ID, BrokerEpoch: int64(self.Epoch),
		UntilMs: s.NowMs() + mirrors.CommandTimeoutMs + 2*thawTimeout.Milliseconds(),
	}
	if err := p.commit(func(x *link.Change) { x.Lease = &lease }); err != nil {
		p.problem("", "%v", err)
	}
	p.lease = lease.Token
	return func() {
		ctx, cancel := context.WithTimeout(s.ctx, thawTimeout)
		defer cancel()
		change := p.link.Change()
		change.Lease = &link.Lease{Token: lease.Token}
		_, _ = s.Change(ctx, change) // the lease also ends by itself
	}
}

// freeze makes the topics of a Millrace source read-only, and waits until their leaders know it.
func (p *promotion) freeze() {
	if !p.link.SourceIsMillrace {
		return
	}
	writable := slices.DeleteFunc(topicNames(p.topics), func(name string) bool { return p.found.readOnly[name] })
	if !p.DryRun {
		p.frozen = writable
	}
	err := setReadOnly(p.ctx, p.source, writable, kmsg.IncrementalAlterConfigOpSet, p.DryRun)
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		p.problem("", "%v; allow the mirror's user AlterConfigs on the topics, or set read.only=true on the source yourself", err)
	case err != nil:
		p.problem("", "failed to make the source read-only: %v", err)
	case !p.DryRun:
		p.retry(func(n *notes) bool {
			if err := source.EachBroker(source.ByLeader(p.onSource), p.checkFrozen); err != nil {
				n.problem("", "failed to make the source read-only: %v", err)
			}
			return true
		})
	}
}

func (p *promotion) checkFrozen(broker int32, led map[*source.Topic][]int32) error {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for t := range led {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name, ConfigNames: []string{config.ReadOnlyTopic, config.MirrorName},
		})
	}
	resp, err := source.Do[*kmsg.DescribeConfigsResponse](p.ctx, p.source, broker, req)
	if err != nil {
		return err
	}
	refuses := func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Value != nil && (c.Name == config.ReadOnlyTopic && *c.Value == "true" || c.Name == config.MirrorName && *c.Value != "")
	}
	for _, r := range resp.Resources {
		if !slices.ContainsFunc(r.Configs, refuses) {
			return fmt.Errorf("its broker %d still accepts records for %s", broker, source.Quote(r.ResourceName))
		}
	}
	return nil
}

// thawTimeout is apart from the command's time, which may have run out.
const thawTimeout = 10 * time.Second

// thaw undoes freeze, except for the topics that another command has promoted meanwhile.
func (p *promotion) thaw() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), thawTimeout)
	defer cancel()
	im := p.service.Image()
	frozen := slices.DeleteFunc(p.frozen, func(name string) bool {
		t, _ := p.link.Topic(im, name)
		return t.Phase == link.Promoting || t.Phase == link.Promoted
	})
	err := setReadOnly(ctx, p.source, frozen, kmsg.IncrementalAlterConfigOpDelete, false)
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		p.warn("", "these topics may still be read-only on the source: %s; promote again, or delete their config read.only there (%v)", list(frozen), err)
	}
}

func setReadOnly(ctx context.Context, src *source.Cluster, topics []string, op kmsg.IncrementalAlterConfigOp, validateOnly bool) (failure error) {
	for chunk := range slices.Chunk(topics, 10*topicsPerRequest) {
		req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly}
		for _, name := range chunk {
			req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: config.ReadOnlyTopic, Op: op, Value: new("true")}},
			})
		}
		resp, err := source.Do[*kmsg.IncrementalAlterConfigsResponse](ctx, src, source.AnyBroker, req)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if r.ErrorCode != 0 {
				failure = fmt.Errorf("set %s on %s: %w", config.ReadOnlyTopic, source.Quote(r.ResourceName), source.CodeError(r.ErrorCode))
			}
		}
	}
	return failure
}
