package admin

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/net/server"
)

// logLevels has Kafka's names of the levels. Millrace writes nothing at TRACE and FATAL, but tools expect to read back what they set.
var logLevels = map[string]slog.Level{
	"TRACE": slog.LevelDebug - 4, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo,
	"WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": slog.LevelError + 4,
}

// logLevelName returns the name of the most detailed level that is written when l is the minimum.
func logLevelName(l slog.Level) string {
	found := "FATAL"
	for name, level := range logLevels {
		if l <= level && level < logLevels[found] {
			found = name
		}
	}
	return found
}

// LogLevel changes the node's BROKER_LOGGER resource, whose only config is the level of the root logger. The level is not stored,
// so a change needs no controller and ends with the process.
type LogLevel struct {
	NodeID int32
	Level  *slog.LevelVar
	Logger *slog.Logger
	// Forward sends a request to the active controller.
	Forward func(server.Client, kmsg.Request) kmsg.Response
}

type alterResource = kmsg.IncrementalAlterConfigsRequestResource

func isLogger(r alterResource) bool { return r.ResourceType == kmsg.ConfigResourceTypeBrokerLogger }

// IncrementalAlterConfigs handles the BROKER_LOGGER resources of the request (key 44, versions 0-1), and forwards the others.
func (l LogLevel) IncrementalAlterConfigs(c server.Client, req *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	if !slices.ContainsFunc(req.Resources, isLogger) {
		return l.Forward(c, req).(*kmsg.IncrementalAlterConfigsResponse)
	}
	others := *req
	others.Resources = nil
	var loggers []alterResource
	mentions := map[string]int{}
	for _, r := range req.Resources {
		if isLogger(r) {
			loggers = append(loggers, r)
			mentions[r.ResourceName]++
		} else {
			others.Resources = append(others.Resources, r)
		}
	}
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	if len(others.Resources) > 0 {
		resp = l.Forward(c, &others).(*kmsg.IncrementalAlterConfigsResponse)
	}
	for _, r := range loggers {
		out := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		if failure, message := l.validate(r, mentions[r.ResourceName]); failure != nil {
			out.ErrorCode, out.ErrorMessage = failure.Code, &message
		} else if !req.ValidateOnly && len(r.Configs) > 0 {
			l.set(c, *r.Configs[0].Value)
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// validate returns an error and its message, unless r is empty or sets the level of this node's root logger.
func (l LogLevel) validate(r alterResource, mentions int) (*kerr.Error, string) {
	if mentions > 1 {
		return kerr.InvalidRequest, "Each resource must appear at most once."
	}
	keys := map[string]bool{}
	for _, change := range r.Configs {
		if keys[change.Name] {
			return kerr.InvalidRequest, "Error due to duplicate config keys"
		}
		keys[change.Name] = true
		if change.Value == nil && change.Op != kmsg.IncrementalAlterConfigOpDelete {
			return kerr.InvalidRequest, fmt.Sprintf("Null value not supported for : %.200s", change.Name)
		}
	}
	if id, err := strconv.ParseInt(r.ResourceName, 10, 32); err != nil || int32(id) != l.NodeID {
		return kerr.InvalidRequest, fmt.Sprintf("Unexpected node id. Expected %d, but received %.200s", l.NodeID, r.ResourceName)
	}
	for _, change := range r.Configs {
		switch {
		case change.Op != kmsg.IncrementalAlterConfigOpSet && change.Op != kmsg.IncrementalAlterConfigOpDelete:
			return kerr.InvalidRequest, fmt.Sprintf("%s operation is not allowed for the BROKER_LOGGER resource", change.Op)
		case change.Name != config.RootLogger:
			return kerr.InvalidConfig, fmt.Sprintf("Logger %.200s does not exist! Millrace has only the logger root.", change.Name)
		case change.Op == kmsg.IncrementalAlterConfigOpDelete:
			return kerr.InvalidRequest, "Removing the log level of the root logger is not allowed"
		}
		if _, known := logLevels[*change.Value]; !known {
			names := strings.Join(slices.Sorted(maps.Keys(logLevels)), ", ")
			return kerr.InvalidConfig, fmt.Sprintf("%.200s is not a supported log level. Valid log levels are %s", *change.Value, names)
		}
	}
	return nil, ""
}

// set changes the level. It logs the change at a level that is written, so that a reader of the log learns why lines begin or end.
func (l LogLevel) set(c server.Client, name string) {
	from, to := l.Level.Level(), logLevels[name]
	if from == to {
		return
	}
	l.Logger.Log(context.Background(), max(slog.LevelWarn, from), "changed the log level",
		"from", logLevelName(from), "to", name, "user", c.User().String(), "host", c.Host)
	l.Level.Set(to)
}
