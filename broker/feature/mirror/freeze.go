package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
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
	if err := p.commit(link.Change{Lease: &lease}); err != nil {
		p.problem("", "%v", err)
	} else {
		p.lease = lease.Token
	}
	return func() {
		ctx, cancel := context.WithTimeout(s.ctx, thawTimeout)
		defer cancel()
		_, _ = s.Change(ctx, p.link, link.Change{Lease: &link.Lease{Token: lease.Token}}) // the lease also ends by itself
	}
}

// freeze makes the topics of a Millrace source read-only, and waits until their leaders know it.
func (p *promotion) freeze() {
	if !p.link.SourceIsMillrace {
		return
	}
	writable := topicNames(slices.DeleteFunc(slices.Clone(p.topics), func(t link.Topic) bool { return p.found.readOnly[t.Name] && !t.Frozen }))
	if p.found.contested {
		p.warn("", "another mirror of the source has been promoted, or is being promoted; the two clusters will then differ")
	}
	if err := p.commit(link.Change{Freeze: &link.Freezing{Topics: writable, Frozen: true, Lease: p.lease}}); err != nil {
		p.problem("", "%v", err)
		return
	}
	err := p.changeHolders(p.ctx, writable, holderOf(p.link, p.lease), kmsg.IncrementalAlterConfigOpAppend, p.DryRun)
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
	var names []string
	for t := range led {
		names = append(names, t.Name)
	}
	req := source.NewDescribeConfigs(kmsg.ConfigResourceTypeTopic, names, config.ReadOnlyTopic, config.ReadOnlyBy)
	resp, err := source.Do[*kmsg.DescribeConfigsResponse](p.ctx, p.source, broker, req)
	if err != nil {
		return err
	}
	refuses := func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Value != nil && (c.Name == config.ReadOnlyTopic && *c.Value == "true" ||
			c.Name == config.ReadOnlyBy && slices.Contains(strings.Split(*c.Value, ","), holderOf(p.link, p.lease)))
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

// frozenTopics returns the topics that a promotion may have made read-only on the source, and that none has promoted.
func frozenTopics(l link.Link, im *meta.Image) []link.Topic {
	return slices.DeleteFunc(l.Topics(im), func(t link.Topic) bool { return !t.Frozen || t.Phase != link.Copying })
}

// thaw undoes freeze, also that of an earlier command. It does nothing if another promotion has taken the lease.
//
// The request may reach the source long after another promotion has succeeded. It does no harm then, because it removes only the
// entries of this lease and of earlier ones, whose promotions can no longer commit.
func (p *promotion) thaw() {
	im := p.service.Image()
	frozen := frozenTopics(p.link, im)
	if p.lease == "" || p.link.LastLease(im).Token != p.lease || len(frozen) == 0 {
		return
	}
	holders := map[string]bool{holderOf(p.link, p.lease): true, holderOf(p.link, ""): true}
	for _, t := range frozen {
		for _, lease := range t.FrozenBy {
			holders[holderOf(p.link, lease)] = true
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), thawTimeout)
	defer cancel()
	names := topicNames(frozen)
	err := p.changeHolders(ctx, names, strings.Join(slices.Sorted(maps.Keys(holders)), ","), kmsg.IncrementalAlterConfigOpSubtract, false)
	if err == nil || errors.Is(err, kerr.TopicAuthorizationFailed) {
		_, err = p.service.Change(ctx, p.link, link.Change{Freeze: &link.Freezing{Topics: names, Lease: p.lease}})
	}
	if err != nil {
		p.warn("", "a promotion has left these topics read-only on the source: %s; if that lasts, delete their config read.only.by there (%v)", list(names), err)
	}
}

// thawAbandoned undoes the freeze of a promotion whose broker has failed, or could not reach the source in the end.
func (s *Service) thawAbandoned(ctx context.Context, l link.Link) (warnings []mirrors.Note) {
	if len(frozenTopics(l, s.Image())) == 0 {
		return nil
	}
	p := &promotion{command: &command{service: s, ctx: ctx, link: l}, source: s.sourceOf(l)}
	defer p.takeLease()()
	p.thaw()
	return p.Warnings
}

// holderOf returns the entry in read.only.by of the promotion with the given lease. Versions before 1.2 wrote it without a lease.
func holderOf(l link.Link, lease string) string { return path.Join(l.Name, l.ID, lease) }

// changeHolders adds a list of entries to read.only.by of the source's topics, or removes them. The source's controller applies one
// change at a time, so a promotion that fails cannot undo what another promotion relies on.
func (p *promotion) changeHolders(
	ctx context.Context, topics []string, holders string, op kmsg.IncrementalAlterConfigOp, validateOnly bool,
) (failure error) {
	for chunk := range slices.Chunk(topics, 10*topicsPerRequest) {
		req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly}
		for _, name := range chunk {
			req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: config.ReadOnlyBy, Op: op, Value: &holders}},
			})
		}
		resp, err := source.Do[*kmsg.IncrementalAlterConfigsResponse](ctx, p.source, source.AnyBroker, req)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if r.ErrorCode != 0 && (r.ErrorCode != kerr.UnknownTopicOrPartition.Code || op != kmsg.IncrementalAlterConfigOpSubtract) {
				failure = fmt.Errorf("set %s on %s: %w", config.ReadOnlyBy, source.Quote(r.ResourceName), source.CodeError(r.ErrorCode))
			}
		}
	}
	return failure
}
