package tier

import (
	"testing"

	ct "millrace/tools/test/clustertest"
)

func TestMain(m *testing.M) { ct.Main(m) }
