package deps

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// bypasses matches the ways to build or send a Kafka request, and to change configs or partitions without their checks.
var bypasses = regexp.MustCompile(`kmsg\.\w*Request\w*|kadm\.(New\w*)?Client\b|Call\.Ask\(|` +
	`\.(Request|RequestWith|RequestSharded|RetriableRequest|RequestCachedMetadata)\(|\.(AlterScopes|AlterConfigs|GrowTopic)\(`)

// checkedCalls are removed from the source before bypasses is applied.
var checkedCalls = strings.NewReplacer("queues.AlterConfigs(", "", "queues.GrowTopic(", "", "brokertest.Request(", "",
	"s.manage.AlterConfigs(s.ctx, admin.Scope{}, ", "") // the schedule of backups

// An operation that a front end builds itself lacks the checks that the others have.
func TestFrontEndsLeaveRequestsToTheClientPackages(t *testing.T) {
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		path, _ = filepath.Rel(root, path)
		if use := bypasses.FindString(checkedCalls.Replace(readDocument(t, path))); use != "" {
			t.Errorf("%s has %s; use or add the operation in tools/client", path, use)
		}
		return nil
	}
	for _, dir := range []string{"tools/millrace/cli", "tools/millrace/top", "tools/web"} {
		if err := filepath.WalkDir(filepath.Join(root, dir), visit); err != nil {
			t.Fatal(err)
		}
	}
}
