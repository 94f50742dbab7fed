package audit

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/queue/purge"
	"millrace/broker/feature/queue/waiting"
	"millrace/broker/feature/tier/tiers"
)

// extensionDescribers has a row for each request of package extension that changes a topic, a mirror or the backups.
var extensionDescribers = map[kmsg.ConfigResourceType]func(exchange, func(Resource)){
	extension.CancelWaitingResourceType: cancelMessages,
	extension.PurgeResourceType:         purgePartition,
	extension.MirrorCommandResourceType: commandMirror,
	extension.BackupResourceType:        commandBackup,
}

// exchange is such a request with its response. The query and the answer are JSON.
type exchange struct {
	topic         string
	code          int16
	query, answer []byte
}

// changeKind returns the type of the first resource that has a describer, or 0. Only a request with one resource is served.
func changeKind(resp *kmsg.DescribeConfigsResponse) kmsg.ConfigResourceType {
	for _, r := range resp.Resources {
		if extensionDescribers[r.ResourceType] != nil {
			return r.ResourceType
		}
	}
	return 0
}

// extensionChanges reads the response, because authorization removes resources from the request.
func extensionChanges(_ *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse, add func(Resource)) {
	for _, r := range resp.Resources {
		describe := extensionDescribers[r.ResourceType]
		if describe == nil {
			continue
		}
		name, query, _ := strings.Cut(r.ResourceName, "/")
		x := exchange{topic: name, code: r.ErrorCode, query: []byte(query)}
		if len(r.Configs) == 1 && r.Configs[0].Value != nil {
			x.answer = []byte(*r.Configs[0].Value)
		}
		describe(x, add)
	}
}

func cancelMessages(x exchange, add func(Resource)) {
	var asked waiting.CancelQuery
	var outcomes []waiting.Outcome
	if !tookEffect(x.code) || json.Unmarshal(x.query, &asked) != nil {
		add(result(topic, x.topic, x.code, ""))
		return
	}
	if json.Unmarshal(x.answer, &outcomes) == nil {
		asked.Offsets = nil
		for _, o := range outcomes {
			if o.State == waiting.Cancelled {
				asked.Offsets = append(asked.Offsets, o.Offset)
			}
		}
	}
	if len(asked.Offsets) > 0 {
		add(result(topic, x.topic, x.code, "partition=%d offsets=%v", asked.Partition, asked.Offsets))
	}
}

func purgePartition(x exchange, add func(Resource)) {
	var asked purge.Query
	var answer purge.Answer
	switch {
	case !tookEffect(x.code) || json.Unmarshal(x.query, &asked) != nil:
		add(result(topic, x.topic, x.code, ""))
	case json.Unmarshal(x.answer, &answer) != nil:
		add(result(topic, x.topic, x.code, "partition=%d", asked.Partition))
	default:
		add(result(topic, x.topic, x.code, "partition=%d start_offset=%d", asked.Partition, answer.StartOffset))
	}
}

func commandMirror(x exchange, add func(Resource)) {
	var asked mirrors.Command
	var outcome mirrors.Outcome
	if json.Unmarshal(x.query, &asked) == nil && asked.DryRun && asked.Settings.ConfigFile == "" { // even a dry run uses credentials
		return
	}
	if json.Unmarshal(x.answer, &outcome) == nil && len(outcome.Obstacles) > 0 {
		x.code = kerr.OperationNotAttempted.Code
	}
	add(result("MIRROR", fmt.Sprintf("%.100s", x.topic), x.code, "verb=%.20q source=%.200q topics=%d dry_run=%t",
		asked.Verb, strings.Join(asked.Settings.Source, ","), len(outcome.Topics), asked.DryRun))
}

func commandBackup(x exchange, add func(Resource)) {
	var asked tiers.Command
	if json.Unmarshal(x.query, &asked) == nil && (asked.DryRun && (asked.Verb == tiers.Restore || asked.Verb == tiers.Delete) || asked.Verb == tiers.List || asked.Verb == tiers.Verify) {
		return
	}
	add(result("BACKUP", fmt.Sprintf("%.100s", asked.Cluster), x.code, "verb=%.20q number=%d topic=%.249q as=%.249q", asked.Verb, asked.Number, asked.Topic, asked.As))
}
