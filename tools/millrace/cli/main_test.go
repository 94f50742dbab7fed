package cli

import (
	"testing"

	"millrace/broker/brokertest"
)

func TestMain(m *testing.M) {
	brokertest.SetParallelism()
	m.Run()
}
