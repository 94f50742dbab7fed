package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"millrace/bench/load/launch"
	"millrace/tools/test/rig"
)

// postgres is a PostgreSQL server with logical replication. The user postgres needs no password.
type postgres struct {
	*launch.Process
	programs   string
	host, port string
}

// startPostgres creates a database and returns when the server answers queries.
func (e *environment) startPostgres(ctx context.Context) (p *postgres, err error) {
	p = &postgres{}
	if p.programs, err = filepath.EvalSymlinks(filepath.Join(e.installed, "postgresql")); err != nil {
		return nil, err
	}
	var addr string
	data := e.path("postgres")
	if err := errors.Join(rig.FindPorts(&addr), os.Mkdir(data, 0o700)); err != nil {
		return nil, err
	}
	p.host, p.port, _ = net.SplitHostPort(addr)

	prefix := []string{"env", "--chdir", data}
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		const nobody = 65534
		if err := errors.Join(os.Chmod(e.dir, 0o711), os.Chown(data, nobody, nobody)); err != nil {
			return nil, err
		}
		prefix = append(prefix, "setpriv", fmt.Sprint("--reuid=", nobody), fmt.Sprint("--regid=", nobody), "--clear-groups", "--pdeathsig=keep")
	}
	if err := runCommand(ctx, append(prefix, p.programs+"/initdb", "--no-sync", "--no-locale", "-E", "UTF8", "-A", "trust", "-U", "postgres", data)...); err != nil {
		return nil, err
	}
	p.Process, err = e.start("postgres", append(prefix, p.programs+"/postgres", "-D", data, "-h", p.host, "-p", p.port, "-k", "", "-c", "wal_level=logical")...)
	if err != nil {
		return nil, err
	}
	return p, e.await(ctx, "PostgreSQL", func(ctx context.Context) error { return p.execute(ctx, "SELECT 1") })
}

// execute runs SQL statements in one transaction.
func (p *postgres) execute(ctx context.Context, sql string) error {
	return runCommand(ctx, p.programs+"/psql", "-X", "-h", p.host, "-p", p.port, "-U", "postgres", "-c", sql)
}

func runCommand(ctx context.Context, command ...string) error {
	if out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%q: %w: %s", command, err, out)
	}
	return nil
}
