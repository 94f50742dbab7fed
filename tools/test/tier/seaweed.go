package tier

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"millrace/bench/load/launch"
	"millrace/broker/feature/tier/store/storetest"
	"millrace/net/wait"
	"millrace/tools/test/rig"
)

const (
	installScript = "tools/test/tier/install.sh"
	startLimit    = 2 * time.Minute
	bucket        = storetest.Bucket
	key           = storetest.Key // both the access key and the secret key
)

// seaweed is a running SeaweedFS.
type seaweed struct {
	addr    string // HOST:PORT of the S3 API
	process *launch.Process
	// sockets are the files that the server creates outside its directory.
	sockets []string
}

// startSeaweed installs SeaweedFS if necessary, and returns when the bucket can be written. It sets this process's credentials for the
// server, which child processes inherit. The caller must call kill.
func startSeaweed(ctx context.Context, dir string) (*seaweed, error) {
	install := exec.CommandContext(ctx, installScript)
	install.Stderr = os.Stderr
	program, err := install.Output()
	if err != nil {
		return nil, fmt.Errorf("install SeaweedFS: %w", err)
	}
	err = errors.Join(os.MkdirAll(dir, 0o755), os.Setenv("AWS_ACCESS_KEY_ID", key), os.Setenv("AWS_SECRET_ACCESS_KEY", key))
	if err != nil {
		return nil, err
	}
	args := []string{
		"env", "-C", dir, strings.TrimSpace(string(program)), "-logtostderr", "server", "-s3",
		"-ip=127.0.0.1", "-dir=.", "-s3.port.iceberg=0", "-volume.max=200", "-master.volumeSizeLimitMB=1024",
		"-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
	}
	s := new(seaweed)
	for _, part := range []string{"s3", "master", "volume", "filer"} {
		var addr, grpcAddr string
		if err := rig.FindPorts(&addr, &grpcAddr); err != nil {
			return nil, err
		}
		if part == "s3" {
			s.addr = addr
		}
		port, grpcPort := netip.MustParseAddrPort(addr).Port(), netip.MustParseAddrPort(grpcAddr).Port()
		s.sockets = append(s.sockets, fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", part, grpcPort))
		args = append(args, fmt.Sprintf("-%s.port=%d", part, port), fmt.Sprintf("-%s.port.grpc=%d", part, grpcPort))
	}
	s.process = launch.NewProcess("S3 server", filepath.Join(dir, "server.log"), args...)
	if err := s.process.Start(); err != nil {
		return nil, err
	}
	if err := s.createBucket(ctx); err != nil {
		s.kill()
		return nil, s.process.Explain(fmt.Errorf("start SeaweedFS: %w", err))
	}
	return s, nil
}

// createBucket also writes an object twice. The first write creates a volume, and from then on the server holds all writes until
// it is 15 s old.
func (s *seaweed) createBucket(ctx context.Context) error {
	client, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(key, key, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		return err
	}
	const name = "ready"
	return wait.ForSuccess(ctx, startLimit, 200*time.Millisecond, func(ctx context.Context) error {
		err := client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{})
		if err != nil && minio.ToErrorResponse(err).Code != minio.BucketAlreadyOwnedByYou {
			return err
		}
		for range 2 {
			if _, err := client.PutObject(ctx, bucket, name, strings.NewReader(name), int64(len(name)), minio.PutObjectOptions{}); err != nil {
				return err
			}
		}
		return client.RemoveObject(ctx, bucket, name, minio.RemoveObjectOptions{})
	})
}

// kill ends the server, and waits for its exit. A clean shutdown would take ten seconds.
func (s *seaweed) kill() {
	_ = s.process.Kill() // the server ends with this process at the latest
	for _, path := range s.sockets {
		_ = os.Remove(path) // it may not have been created yet
	}
}
