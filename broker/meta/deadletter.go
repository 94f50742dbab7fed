package meta

import (
	"fmt"
	"strings"

	"millrace/broker/base/config"
)

// DeadLetterEnableConfig is the topic config that allows share groups to write to a topic.
const DeadLetterEnableConfig = "errors.deadletterqueue.group.enable"

// minDeadLetterBytes is less than a batch with the headers of one dead letter.
const minDeadLetterBytes = 256

// DeadLetterFault says why no dead letter can be written to a topic.
type DeadLetterFault struct {
	// Reason follows the words "the dead-letter topic". It does not name the topic, so that anyone who may describe the
	// group may see it.
	Reason string
	Remedy string // a sentence, which may name the topic
}

// CheckDeadLetterTopic returns why a group with the given configs cannot write to its dead-letter topic, or nil. A missing
// topic is no fault if brokers create it.
func (im *Image) CheckDeadLetterTopic(cfg *config.ShareGroup) *DeadLetterFault {
	name, prefix := cfg.DeadLetterTopic, im.Config.Groups.DeadLetterPrefix
	switch t := im.Topic(name); {
	case ValidateTopicName(name) != nil || strings.HasPrefix(name, "__") || t != nil && t.Internal:
		return &DeadLetterFault{"does not have a valid name", fmt.Sprintf("Use a name such as %sjobs.", prefix)}
	case !strings.HasPrefix(name, prefix):
		return &DeadLetterFault{
			fmt.Sprintf("must have a name that begins with %q", prefix),
			fmt.Sprintf("Use %s%s, and create it with: millrace topic create %[1]s%[2]s --dead-letters", prefix, name),
		}
	case t == nil && im.Config.Groups.DeadLetterAutoCreate:
	case t == nil:
		return &DeadLetterFault{"does not exist", fmt.Sprintf("Create it with: millrace topic create %s --dead-letters", name)}
	case t.IsView():
		return &DeadLetterFault{"is a view, which stores no records", fmt.Sprintf("Create another with: millrace topic create %sNAME --dead-letters", prefix)}
	case !t.Config.DeadLetterEnabled:
		return &DeadLetterFault{
			"does not have " + DeadLetterEnableConfig + "=true",
			fmt.Sprintf("Enable it with: millrace topic alter %s --set %s=true", name, DeadLetterEnableConfig),
		}
	case t.Config.Compact && !cfg.DeadLetterCopyRecord:
		return &DeadLetterFault{
			"is compacted, but without errors.deadletterqueue.copy.record.enable=true dead letters have no key",
			fmt.Sprintf("Set that config too, or run: millrace topic alter %s --set cleanup.policy=delete", name),
		}
	case t.Config.MaxMessageBytes < minDeadLetterBytes:
		return &DeadLetterFault{
			"has a max.message.bytes that is too small for any dead letter",
			fmt.Sprintf("Raise it with: millrace topic alter %s --set max.message.bytes=1MiB", name),
		}
	}
	return nil
}
