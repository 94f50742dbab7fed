package cli

import (
	"strings"
	"testing"

	"millrace/broker/base/config"
)

func TestAControllerSaysWhereToRunACommand(t *testing.T) {
	c := connection{node: &OwnNode{Config: &config.Broker{}}}
	if err := c.actAsNode(); err == nil || !strings.Contains(err.Error(), "on a broker, or give --profile") {
		t.Errorf("got %v", err)
	}
}
