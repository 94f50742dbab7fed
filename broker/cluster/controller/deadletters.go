package controller

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/meta"
)

// deadLetterConfigs is the prefix of the keys of a group's dead-letter configs.
const deadLetterConfigs = "errors.deadletterqueue."

// checkDeadLetters refuses dead-letter configs that cannot work. A group whose topic has since been deleted or disabled
// can still change its other configs.
//
// The error messages reveal the topic's configs. Package access has checked that the client may describe the topic.
func (a *alteration) checkDeadLetters(im *meta.Image) *apiError {
	if a.resource.Type != meta.GroupResource || !a.setsDeadLetters(im.Overrides(a.resource)) {
		return nil
	}
	cfg := &im.Config.ResolveGroup(a.next).Share
	switch {
	case cfg.DeadLetterTopic == "" && cfg.DeadLetterExpired:
		return errorf(kerr.InvalidConfig, "%sexpired.enable=true needs a dead-letter topic. Set %[1]stopic.name too, or set %[1]sexpired.enable=false.",
			deadLetterConfigs)
	case cfg.DeadLetterTopic == "":
		return nil
	case im.ShareVersion() < 2:
		return errorf(kerr.InvalidConfig, "Dead letters need the feature %s at level 2, but it is at level %d. "+
			"Raise it with: millrace cluster upgrade --feature %[1]s=2", meta.ShareFeature, im.ShareVersion())
	}
	if fault := im.CheckDeadLetterTopic(cfg); fault != nil {
		return errorf(kerr.InvalidConfig, "The dead-letter topic %.255s %s. %.1000s", cfg.DeadLetterTopic, fault.Reason, fault.Remedy)
	}
	return a.checkKeepsLetters(im, im.Topic(cfg.DeadLetterTopic))
}

// checkKeepsLetters refuses to give a queue a dead-letter topic that would delete the only copies of failed jobs. letters may be nil.
func (a *alteration) checkKeepsLetters(im *meta.Image, letters *meta.Topic) *apiError {
	group := a.resource.Name
	changes := letters != nil && im.GroupConfig(group).Share.DeadLetterTopic != letters.Name
	if !changes || a.byMirror || !im.Topic(group).KeepsFor(group) {
		return nil
	}
	if cfg := letters.Config; cfg.Compact || cfg.RetentionMs >= 0 || cfg.RetentionBytes >= 0 {
		return errorf(kerr.InvalidConfig, "The topic %s would delete the dead letters of the queue. First run: millrace topic alter %[1]s "+
			"--set retention.ms=-1 --set retention.bytes=-1 --set cleanup.policy=delete", letters.Name)
	}
	return nil
}

// setsDeadLetters reports whether the alteration changes a dead-letter config, or sets one again. AlterConfigs has to
// repeat every override, so there only a change counts.
func (a *alteration) setsDeadLetters(current map[string]string) bool {
	for _, overrides := range []map[string]string{current, a.next} {
		for key := range overrides {
			if strings.HasPrefix(key, deadLetterConfigs) && current[key] != a.next[key] {
				return true
			}
		}
	}
	return !a.replace && slices.ContainsFunc(a.ops, func(op configOp) bool {
		return op.op == kmsg.IncrementalAlterConfigOpSet && strings.HasPrefix(op.key, deadLetterConfigs)
	})
}

// withRedriveGroup returns the overrides of t. If t replaces the dead-letter topic of a queue, they list the group of its redrives
// by default. The broker's retention would otherwise delete the only copies of failed jobs.
func (t *newTopic) withRedriveGroup(im *meta.Image) map[string]string {
	queue := strings.TrimPrefix(t.name, im.Config.Groups.DeadLetterPrefix)
	if t.byMirror || t.restored || !im.Topic(queue).KeepsFor(queue) || im.GroupConfig(queue).Share.DeadLetterTopic != t.name {
		return t.overrides
	}
	overrides := map[string]string{config.ConsumedGroups: naming.RedrivePrefix + t.name}
	maps.Copy(overrides, t.overrides)
	return overrides
}
