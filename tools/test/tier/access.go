package tier

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"millrace/bench/load/launch"
	"millrace/broker/feature/tier/store/storetest"
	"millrace/tools/test/rig"
)

// mistake is a setting that the store refuses with an error code.
type mistake struct{ name, bucket, secret, code string }

func (s suite) testAccess(ctx context.Context) error {
	return rig.Together([]mistake{
		{"wrong-secret", storetest.Bucket, "not-the-secret", "SignatureDoesNotMatch"},
		{"missing-bucket", "missing", storetest.Key, "NoSuchBucket"},
	}, func(m mistake) error {
		if err := s.testMistake(ctx, m); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		return nil
	})
}

// testMistake checks that `serve --check` fails, and that a node starts nevertheless and reports the error.
func (s suite) testMistake(ctx context.Context, m mistake) error {
	dir, url := filepath.Join(s.dir, m.name), "remote.storage.url="+s.storeURL(m.bucket, m.name)
	c, err := rig.NewCluster(s.Binary, dir, 1, []string{url})
	if err != nil {
		return err
	}
	defer c.Kill()
	node, withSecret := c.Nodes[0], []string{"env", "AWS_SECRET_ACCESS_KEY=" + m.secret}
	node.RunUnder(withSecret...)
	check := launch.NewProcess("check", filepath.Join(dir, "check.log"),
		s.Binary, "serve", "--check", "--data-dir", node.Data, "--listen", node.Addr,
		"--http", node.HTTP, "--set", url)
	check.RunUnder(withSecret...)
	if err := check.Start(); err != nil {
		return err
	}
	<-check.Ended()
	if check.Stop(ctx) == nil {
		return check.Explain(errors.New("serve --check has passed"))
	}
	if err := errors.Join(m.findIn(check), c.Start(ctx)); err != nil {
		return err
	}
	return rig.EventuallyWithin(ctx, c, rig.Patience, pollInterval, func(ctx context.Context) error {
		status, err := askStatus(ctx, c)
		if err != nil {
			return err
		}
		if len(status.Nodes) != 1 || !strings.Contains(status.Nodes[0].Problem, m.code) {
			return fmt.Errorf("the status lacks %s: %+v", m.code, status)
		}
		return m.findIn(node.Process)
	})
}

// findIn returns an error unless the output of a process has the error code, and lacks the secret key.
func (m mistake) findIn(p *launch.Process) error {
	output, err := os.ReadFile(p.Log)
	switch {
	case err != nil:
	case !strings.Contains(string(output), m.code):
		err = errors.New("the output lacks " + m.code)
	case strings.Contains(string(output), m.secret):
		err = errors.New("the output has the secret key")
	}
	return p.Explain(err)
}
