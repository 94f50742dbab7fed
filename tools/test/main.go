// Command test runs one of the suites that test Millrace as real processes. Run it from the root of the repository:
//
//	go run ./tools/test SUITE [FLAGS]
//
// Each suite is a package below this one, whose comment says what it checks. SUITE --help lists its flags.
package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"millrace/net/runtest"
	"millrace/tools/test/clients/matrix"
	"millrace/tools/test/cluster"
	"millrace/tools/test/conformance"
	"millrace/tools/test/crash"
	"millrace/tools/test/diskfull"
	"millrace/tools/test/ecosystem"
	"millrace/tools/test/grow"
	"millrace/tools/test/hostile"
	"millrace/tools/test/mirror"
	"millrace/tools/test/scale"
	"millrace/tools/test/schemas"
	"millrace/tools/test/siteloss"
	"millrace/tools/test/tier"
)

var suites = map[string]func(){
	"crash": crash.Main, "diskfull": diskfull.Main,
	"cluster": cluster.Main, "grow": grow.Main, "hostile": hostile.Main,
	"clients": matrix.Main, "conformance": conformance.Main, "ecosystem": ecosystem.Main,
	"scale":     scale.Main,
	"site-loss": siteloss.Main,
	"mirror":    mirror.Main,
	"schemas":   schemas.Main,
	"tier":      tier.Main,
}

func main() {
	if len(os.Args) < 2 || suites[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: go run ./tools/test SUITE [FLAGS]\nsuites:", strings.Join(slices.Sorted(maps.Keys(suites)), ", "))
		os.Exit(2)
	}
	runtest.ClearEnvironment()
	suites[os.Args[1]]()
}
