package main

import (
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/peer"
)

// maxFrame is the largest request forwarded, in bytes. Kafka has the same limit.
const maxFrame = 100 << 20

func main() {
	listen := flag.String("listen", "", "HOST:PORT to listen on; the broker must advertise it")
	broker := flag.String("broker", "", "HOST:PORT of the broker")
	r := &recorder{kept: map[string]bool{}}
	flag.StringVar(&r.client, "client", "", "client name, used as the file name prefix")
	flag.StringVar(&r.dir, "out", "tools/test/conformance/testdata/frames", "output directory")
	flag.IntVar(&r.limit, "limit", 4096, "largest frame to save, in bytes")
	flag.Parse()
	if *listen == "" || *broker == "" || r.client == "" {
		flag.Usage()
		os.Exit(2)
	}
	l, err := net.Listen("tcp", *listen)
	if err != nil {
		log.Fatalf("capture: %v", err)
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	go func() { <-stop; l.Close() }()
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			log.Fatalf("capture: accept: %v", err)
		}
		go r.pass(c, *broker)
	}
}

// recorder keeps frames of one client.
type recorder struct {
	client, dir string
	limit       int // bytes

	mu   sync.Mutex
	kept map[string]bool // file names; guarded by mu
}

// pass proxies one connection until either side closes it.
func (r *recorder) pass(client net.Conn, addr string) {
	defer client.Close()
	broker, err := net.Dial("tcp", addr)
	if err != nil {
		log.Printf("capture: %v", err)
		return
	}
	defer broker.Close()
	go func() {
		_, _ = io.Copy(client, broker)
		client.Close()
	}()
	for {
		frame, err := peer.ReadFrame(client, nil, maxFrame)
		if err != nil || len(frame) < 8 {
			return
		}
		r.keep(frame)
		if _, err := broker.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
			return
		}
	}
}

// keep saves payload if it is the first of its API and version. Write errors are only logged, so the client can
// continue.
func (r *recorder) keep(payload []byte) {
	if len(payload) > r.limit {
		return
	}
	key, version := int16(binary.BigEndian.Uint16(payload)), int16(binary.BigEndian.Uint16(payload[2:]))
	name := fmt.Sprintf("%s-%s-v%d", r.client, kmsg.NameForKey(key), version)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.kept[name] {
		return
	}
	r.kept[name] = true
	if err := os.WriteFile(filepath.Join(r.dir, name), payload, 0o644); err != nil {
		log.Printf("capture: %v", err)
	}
}
