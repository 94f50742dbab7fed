package ecosystem

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"

	"millrace/tools/test/rig"
)

// tutorialPorts is enough for three nodes with four listeners each, and for the application.
const tutorialPorts = 16

// runTutorial runs a page with tutorial.py. The page starts and kills its own nodes. variables are KEY=VALUE.
func (e *environment) runTutorial(ctx context.Context, page string, variables ...string) error {
	free := make([]string, tutorialPorts)
	var unset []*string
	for i := range free {
		unset = append(unset, &free[i])
	}
	if err := rig.FindPorts(unset...); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "python3", append([]string{"-B", e.source + "/tutorial.py", page, e.binary, e.dir}, free...)...)
	cmd.Env = append(os.Environ(), variables...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// SIGTERM lets the script end the page's processes.
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	return cmd.Run()
}

func testRsyslog(ctx context.Context, e *environment) error {
	return e.runTutorial(ctx, "docs/ship-logs.md")
}

func testStreams(ctx context.Context, e *environment) error {
	return e.runTutorial(ctx, "docs/count-page-views.md")
}

func testDebezium(ctx context.Context, e *environment) error {
	db, err := e.startPostgres(ctx)
	if err != nil {
		return err
	}
	err = e.runTutorial(ctx, "docs/copy-postgres.md",
		"PATH="+db.programs+":"+os.Getenv("PATH"), "PGHOST="+db.host, "PGPORT="+db.port, "PGUSER=postgres", "PGPASSWORD=unused")
	// A killed server would leave its shared memory behind.
	return errors.Join(err, db.Stop(ctx))
}
