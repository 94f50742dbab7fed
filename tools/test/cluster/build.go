package cluster

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// clockTag is the build tag with which the program reads clockOffsetVariable. It also turns on expensive assertions.
const clockTag = "invariants"

// build builds the program in dir, with a planted bug if one is named, and returns its path. The working directory must
// be the checkout.
func build(ctx context.Context, dir, plant string) (string, error) {
	tags := clockTag
	for flag := range strings.FieldsSeq(os.Getenv("GOFLAGS")) {
		if others, ok := strings.CutPrefix(flag, "-tags="); ok {
			tags = others + "," + clockTag // the flag below replaces this one
		}
	}
	binary := filepath.Join(dir, "millrace")
	args := []string{"build", "-trimpath", "-tags=" + tags, "-o", binary}
	if plant != "" {
		overlay, err := plantedBugs[plant].change().Overlay(".", dir)
		if err != nil {
			return "", err
		}
		args = append(args, overlay)
	}
	if out, err := exec.CommandContext(ctx, "go", append(args, "./tools/millrace")...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the program: %w\n%s", err, out)
	}
	return binary, nil
}

// hasClockTag reports whether a program was built with clockTag.
func hasClockTag(binary string) bool {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return false
	}
	for _, s := range info.Settings {
		if s.Key == "-tags" {
			return slices.Contains(strings.Split(s.Value, ","), clockTag)
		}
	}
	return false
}
