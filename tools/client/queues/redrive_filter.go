package queues

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/feature/schema"
	"millrace/tools/client/content"
	"millrace/tools/client/records"
	"millrace/tools/client/registry"
)

// checkFilter returns an obstacle if the group would not deliver the record.
func (s *sources) checkFilter(ctx context.Context, r *kgo.Record, group string) error {
	filter, err := s.filterOf(ctx, group)
	if filter == nil {
		return err
	}
	if s.decoder == nil {
		s.decoder = content.NewDecoder(context.WithoutCancel(ctx), registry.OverKafka(s.client)) // it serves later calls too
	}
	s.decoder.Fetched()
	sent := *r
	sent.Timestamp = time.Now()
	switch matches, err := s.decoder.NewGroupFilter(filter).Match(&sent, sent.Timestamp); {
	case errors.Is(err, schema.ErrForbidden):
		return obstaclef("it cannot be checked against the filter of group %.250q: %v", group, schema.ErrForbidden)
	case err != nil:
		return fmt.Errorf("apply the filter of group %.250q: %w", group, err)
	case !matches:
		return obstaclef("the filter of group %.250q excludes it; change or remove the filter first", group)
	}
	return nil
}

// filterOf returns nil if a group has no filter. It returns an obstacle if the caller may not read the group's configs.
func (s *sources) filterOf(ctx context.Context, group string) (filter *selector.Selector, err error) {
	if filter, known := s.filters[group]; known || group == "" {
		return filter, nil
	}
	if group == s.deniedGroup {
		return nil, unknownFilter(group)
	}
	found, refused, err := readConfigs(ctx, s.client, ofGroup(group, config.ShareFilter))
	if err != nil {
		return nil, err
	}
	if records.IsTemporary(refused[0]) {
		return nil, fmt.Errorf("read the filter of group %.250q: %w", group, refused[0])
	}
	if errors.Is(refused[0], kerr.GroupAuthorizationFailed) {
		s.deniedGroup = group
		return nil, unknownFilter(group)
	}
	if text := found[0].text(config.ShareFilter); text != "" {
		filter, err = selector.Parse(text)
	}
	if err != nil {
		return nil, obstaclef("this version cannot check it against the filter of group %.250q: %v", group, err)
	}
	if len(s.filters) < maxListed {
		s.filters[group] = filter
	}
	return filter, nil
}

// unknownFilter keeps a dead letter that a filter might drop.
func unknownFilter(group string) error {
	return obstacle{&Denial{"describe-configs", "group", group, kerr.GroupAuthorizationFailed}}
}
