package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/schema"
	"millrace/broker/http/gateway"
	"millrace/broker/http/limits"
	"millrace/net/fair"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
	"millrace/tools/web/pool"
)

// problem is the one shape of an error. Its code is the name of a Kafka error, or one of this package.
type problem struct {
	status  int
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (p *problem) Error() string { return p.Message }

func badRequest(format string, args ...any) *problem {
	return &problem{http.StatusBadRequest, "BAD_REQUEST", fmt.Sprintf(format, args...)}
}

func writeError(w http.ResponseWriter, status int, code, message string) {
	(&problem{status, code, message}).write(w)
}

func (p *problem) write(w http.ResponseWriter) {
	body, _ := json.Marshal(map[string]*problem{"error": p}) // cannot fail for strings
	write(w, p.status, jsonType, append(body, '\n'))
}

// explain is problemOf with the cause of an outage. It logs an error that is not expected.
func (a *api) explain(r *request, err error) *problem {
	p := problemOf(err)
	if p.status == http.StatusInternalServerError {
		a.log.Warn("failed to serve an HTTP API request", "route", r.Pattern, "err", err)
	}
	if p.status == http.StatusServiceUnavailable && (records.IsTemporary(err) || errors.Is(err, context.DeadlineExceeded)) {
		return &problem{p.status, p.Code, p.Message + r.outage()}
	}
	return p
}

// outage returns the likely cause of a temporary error as the end of a message, or "".
func (r *request) outage() string {
	caller := pool.CallerOf(r.ctx)
	if caller == nil {
		return ""
	}
	if unready := caller.Unready(); len(unready) > 0 {
		return "; this node is not ready: " + unready[0].Message
	}
	if offline := caller.Offline(r.ctx); len(offline) > 0 {
		return "; " + offline.String()
	}
	return ""
}

// knownErrors take precedence over a Kafka error that comes with them. The first match applies.
var knownErrors = []struct {
	err    error
	status int
	code   string
}{
	{queues.ErrFull, http.StatusServiceUnavailable, "QUEUE_FULL"},
	{queues.ErrRanges, http.StatusConflict, "TOO_MANY_RANGES"},
	{queues.ErrSelections, http.StatusBadRequest, "BAD_REQUEST"},
	{queues.ErrInvalidQuery, http.StatusBadRequest, "BAD_REQUEST"},
	{queues.ErrInvalidReceipt, http.StatusBadRequest, "INVALID_RECEIPT"},
	{queues.ErrForeignReceipt, http.StatusConflict, "FOREIGN_RECEIPT"},
	{queues.ErrLockEnded, http.StatusConflict, "LOCK_ENDED"},
	{kerr.UnsupportedVersion, http.StatusConflict, kerr.UnsupportedVersion.Message}, // the cluster is too old
	{schema.ErrUnavailable, http.StatusServiceUnavailable, "REGISTRY_UNAVAILABLE"},
	{schema.ErrForbidden, http.StatusForbidden, "SCHEMA_FORBIDDEN"},
	{schema.ErrNotFound, http.StatusNotFound, "SCHEMA_NOT_FOUND"},
	{schema.ErrUnusable, http.StatusUnprocessableEntity, "UNUSABLE_SCHEMA"},
}

// problemOf is the mapping from errors to statuses.
func problemOf(err error) *problem {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		err = shards.Errs[0].Err
	}
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	message := admin.Concise(err).Error()
	if p := queueProblem(err, message); p != nil {
		return p
	}
	for _, known := range knownErrors {
		if errors.Is(err, known.err) {
			return &problem{known.status, known.code, message}
		}
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		if code == kerr.UnknownTopicOrPartition { // its description suggests that another node has the topic
			message = strings.Replace(message, strings.TrimSuffix(code.Error(), "."), "it does not exist", 1)
		}
		return &problem{statusOf(code), code.Message, message}
	}
	switch {
	case errors.Is(err, admin.ErrRefused):
		return badRequest("%s", message)
	case errors.Is(err, records.ErrCursor):
		return &problem{http.StatusBadRequest, "INVALID_CURSOR", message}
	case errors.Is(err, records.ErrUnreadable):
		return &problem{http.StatusUnprocessableEntity, "UNREADABLE_BATCH", message}
	case errors.Is(err, gateway.ErrBusy), errors.Is(err, limits.ErrBusy), errors.Is(err, fair.ErrNoMemory):
		return &problem{http.StatusServiceUnavailable, "BUSY", message}
	case records.IsTemporary(err), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, kgo.ErrClientClosed):
		return &problem{http.StatusServiceUnavailable, "UNAVAILABLE", "the cluster did not answer: " + message}
	}
	return &problem{http.StatusInternalServerError, "INTERNAL", message}
}

// queueProblem returns nil unless err has one of the types of package queues.
func queueProblem(err error, message string) *problem {
	if refusal, ok := errors.AsType[*queues.Refusal](err); ok {
		return &problem{refusalStatus(refusal.Code), string(refusal.Code), message}
	}
	if missing, ok := errors.AsType[*queues.MissingFeature](err); ok {
		return &problem{http.StatusConflict, "FEATURE_NOT_ENABLED", message + "; turn it on with `" + missing.Command + "`"}
	}
	if _, ok := errors.AsType[queues.Unusable](err); ok {
		return &problem{http.StatusUnprocessableEntity, "UNUSABLE_DEAD_LETTER", message + "; correct the cause or discard it"}
	}
	if _, ok := errors.AsType[queues.NoDeadLetter](err); ok {
		return &problem{http.StatusNotFound, "NO_DEAD_LETTER", message}
	}
	switch late, ok := errors.AsType[*queues.NotCancelled](err); {
	case ok && late.Released:
		return &problem{http.StatusConflict, "ALREADY_RELEASED", message}
	case ok:
		return &problem{http.StatusNotFound, "NOT_WAITING", message}
	}
	return nil
}

func statusOf(code *kerr.Error) int {
	switch code {
	case kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.GroupIDNotFound, kerr.ResourceNotFound:
		return http.StatusNotFound
	case kerr.TopicAlreadyExists, kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.StaleMemberEpoch, kerr.OffsetOutOfRange,
		kerr.ProducerFenced, kerr.SecurityDisabled:
		return http.StatusConflict
	case kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidCommitOffsetSize:
		return http.StatusRequestEntityTooLarge
	case kerr.ThrottlingQuotaExceeded:
		return http.StatusTooManyRequests
	case kerr.TopicDeletionDisabled:
		return http.StatusForbidden
	case kerr.PolicyViolation, kerr.CorruptMessage:
		return http.StatusBadRequest
	case kerr.InvalidProducerEpoch, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidTxnState, kerr.BrokerNotAvailable:
		return http.StatusServiceUnavailable // the next request has another producer ID or broker
	}
	switch {
	case strings.HasSuffix(code.Message, "_AUTHORIZATION_FAILED"):
		return http.StatusForbidden
	case code.Retriable:
		return http.StatusServiceUnavailable
	case strings.HasPrefix(code.Message, "INVALID_"):
		return http.StatusBadRequest
	}
	return http.StatusInternalServerError
}
