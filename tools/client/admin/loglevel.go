package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"millrace/broker/base/config"
)

// LogLevel returns the level of a node's root logger, in lower case.
func (c *Client) LogLevel(ctx context.Context, node int32) (string, error) {
	loggers, err := c.Configs(ctx, Scope{logger: fmt.Sprint(node)})
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(loggers, func(l Config) bool { return l.Name == config.RootLogger }); i >= 0 {
		return strings.ToLower(loggers[i].Text), nil
	}
	return "", fmt.Errorf("node %d is too old to report its log level; upgrade it", node)
}

// SetLogLevel changes the level of a node's root logger until the node restarts.
func (c *Client) SetLogLevel(ctx context.Context, node int32, level string) error {
	return c.AlterConfigs(ctx, Scope{logger: fmt.Sprint(node)}, []ConfigChange{{config.RootLogger, new(strings.ToUpper(level))}}, false)
}
