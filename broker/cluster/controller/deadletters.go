package controller

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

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
