package queues

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// LetterLocation says where dead letters are.
type LetterLocation struct {
	Topic string
	// Selection is set only if the topic may also hold the dead letters of others. A redrive with a selection frees no space.
	Selection Source
	Queue     string // empty if the dead-letter topic was named instead
}

// LettersOfQueue returns where the dead letters of a queue are. It assumes the default for configs that the caller may not read,
// so that the rights on the dead-letter topic are enough.
func LettersOfQueue(ctx context.Context, client *kgo.Client, name string) (LetterLocation, error) {
	return locateLetters(ctx, client, name, false)
}

// LettersOf is LettersOfQueue for a name that may also be that of a dead-letter topic.
func LettersOf(ctx context.Context, client *kgo.Client, name string) (LetterLocation, error) {
	return locateLetters(ctx, client, name, true)
}

// QueueOfLetters returns the queue that a dead-letter topic is named after and belongs to, or "" if none is known.
func QueueOfLetters(ctx context.Context, client *kgo.Client, topic string) string {
	name, ok := strings.CutPrefix(topic, deadLetterPrefix(ctx, client))
	if !ok {
		return ""
	}
	letters, err := LettersOfQueue(ctx, client, name)
	if err != nil || letters.Topic != topic {
		return ""
	}
	return name
}

func locateLetters(ctx context.Context, client *kgo.Client, name string, orTopic bool) (LetterLocation, error) {
	found, refused, err := readConfigs(ctx, client, ofTopic(name), ofGroup(name))
	if err != nil {
		return LetterLocation{}, err
	}
	topic, group, prefix := found[0], found[1], deadLetterPrefix(ctx, client)
	isQueue, isLetterTopic := slices.Contains(topic.list(consumedConfig), name), topic.isTrue(deadLettersConfig)
	if errors.Is(refused[0], kerr.TopicAuthorizationFailed) {
		isQueue, isLetterTopic = true, strings.HasPrefix(name, prefix)
	}
	switch letters := group.text(letterTopicConfig); {
	case orTopic && (isLetterTopic || !isQueue):
		return LetterLocation{Topic: name}, nil
	case !isQueue:
		return LetterLocation{}, refuse(QueueNotFound, "there is no queue %s", name).advise("list the queues with", "queue list")
	case refused[1] != nil || letters == prefix+name:
		return LetterLocation{Topic: prefix + name, Queue: name}, nil
	case letters == "":
		return LetterLocation{}, refuse(QueueConflict, "queue %s has no dead-letter topic", name).advise("see", "queue describe "+name)
	default:
		return LetterLocation{letters, Source{Topic: name, Group: name}, name}, nil
	}
}
