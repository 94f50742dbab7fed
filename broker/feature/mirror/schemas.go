package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
)

// SchemasEnd returns the offset that the local topic meta.Schemas must reach to have all that its source has now. That is 0 if no
// mirror copies the topic or is about to. It asks the source, and fails if the offset cannot be known.
func (s *Service) SchemasEnd(ctx context.Context) (end int64, _ error) {
	im := s.Image()
	local := im.Topic(meta.Schemas)
	for _, l := range link.All(im) {
		_, known := l.Topic(im, meta.Schemas)
		expected := local == nil && !known && l.Mode != link.Closed && l.Settings.Topics.Matches(meta.Schemas)
		if !expected && (local == nil || local.Config.CopiedBy != l.Name) {
			continue
		}
		n, err := s.schemasEndOf(ctx, im, l)
		if err != nil {
			return 0, fmt.Errorf("mirror %s: %w", l.Name, err)
		}
		end = max(end, n)
	}
	return end, nil
}

func (s *Service) schemasEndOf(ctx context.Context, im *meta.Image, l link.Link) (int64, error) {
	own, known := l.Topic(im, meta.Schemas)
	if p := l.Partition(im, meta.Schemas, 0); p.Step != link.Copy || p.Stop != "" {
		return 0, errors.New("the copy is stopped, or is being cut or promoted") // so its offsets need not be those of the source
	}
	src := s.sourceOf(l)
	metadata, err := src.Metadata(ctx, []string{meta.Schemas})
	if err != nil {
		return 0, err
	}
	t := metadata.Topics[meta.Schemas]
	switch {
	case t == nil:
		return 0, source.ErrMalformed
	case !known && (t.Internal || errors.Is(t.Err, kerr.UnknownTopicOrPartition) || errors.Is(t.Err, kerr.TopicAuthorizationFailed)):
		// As in surveySource, which does not see such a topic. If the source is a copy, its first schema may be on its way.
		var copied []string
		for _, local := range im.Topics() {
			if local.Config.CopiedBy == l.Name {
				copied = append(copied, local.Name)
			}
		}
		return 0, checkOriginal(ctx, src, copied...)
	case t.Err != nil:
		return 0, t.Err
	case own.SourceID != "" && own.SourceID != t.IDText():
		return 0, errors.New("the source's topic was created again")
	}
	if err := checkOriginal(ctx, src, meta.Schemas); err != nil {
		return 0, err
	}
	ends, err := src.Offsets(ctx, []*source.Topic{t}, source.HighWatermark)
	if err == nil && ends.Of(meta.Schemas, 0) < 0 {
		err = source.ErrMalformed
	}
	return ends.Of(meta.Schemas, 0), err
}

// checkOriginal fails if one of the source's topics is a copy too. The source may then have records before their schemas.
func checkOriginal(ctx context.Context, src *source.Cluster, topics ...string) error {
	if _, millrace := src.Identity(); !millrace {
		return nil
	}
	namesMirror := func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Name == config.CopiedByConfig && c.Value != nil && *c.Value != ""
	}
	for names := range slices.Chunk(topics, topicsPerRequest) {
		req := source.NewDescribeConfigs(kmsg.ConfigResourceTypeTopic, names, config.CopiedByConfig)
		resp, err := source.Do[*kmsg.DescribeConfigsResponse](ctx, src, source.AnyBroker, req)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if slices.ContainsFunc(r.Configs, namesMirror) {
				return fmt.Errorf("the source's topic %s is the copy of another mirror", source.Quote(r.ResourceName))
			}
			if err := kerr.ErrorForCode(r.ErrorCode); err != nil && err != kerr.UnknownTopicOrPartition {
				return err
			}
		}
	}
	return nil
}

// checkSchemas warns if the copied records would not have the schemas that they were written with.
func (c *command) checkSchemas(found *survey) {
	im := c.service.Image()
	if found.metadata.Topics[meta.Schemas] == nil || !c.service.opts.HasRegistry() || c.link.Settings.Topics.Matches(meta.Schemas) {
		return
	}
	if local := im.Topic(meta.Schemas); local != nil {
		if l, ok := link.Get(im, local.Config.CopiedBy); ok && l.SourceClusterID == c.link.SourceClusterID {
			return
		}
	}
	c.warn(meta.Schemas, "the source's schemas are not copied, so consumers and filters will look up the records' schema IDs in this cluster's "+
		"registry, where they may be missing or mean other schemas; read such records with the source's registry")
}
