// Package storetest runs an S3 server with faults for tests. Any goroutine may call a Server.
//
// The server keeps its objects in memory. If the variable MILLRACE_TEST_S3 has the URL of a real server with the bucket
// millrace, it passes the requests on to that one instead.
package storetest

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"millrace/broker/feature/tier/store"
)

// EndpointVariable names the environment variable that selects a real server.
const EndpointVariable = "MILLRACE_TEST_S3"

// Bucket is the bucket of every Server, and Key both its access key and its secret key.
const Bucket, Key = "millrace", "millrace-test"

// idleTimeout is when the server closes an unused connection. A fault makes a client open dozens of them, and a test that counts
// its goroutines or descriptors would otherwise see them for a minute.
const idleTimeout = 5 * time.Second

// Fault is what happens to a request.
type Fault int

// The faults.
const (
	None       Fault = iota
	Fail             // with status 503, and without an effect
	LoseAnswer       // it takes effect, and the connection is closed
	Hang             // until the client gives up, or the faults change
	Disconnect       // the connection is closed, without an effect
	Endless          // an object or a listing goes on for as long as the client reads
)

// Request is what a function that chooses faults sees.
type Request struct {
	Operation store.Operation
	Name      string // of the object, or of the directory that is listed
}

// Server is an S3 server.
type Server struct {
	// URL is the value of remote.storage.url.
	URL string
	// Direct reaches the same objects without faults.
	Direct store.Store

	prefix        string
	backend       http.Handler
	faulty, plain *httptest.Server
	faults        atomic.Pointer[faults]
}

type faults struct {
	choose  func(Request) Fault
	changed chan struct{}
}

// Start starts a server on the loopback interface, and sets this process's credentials for it. The caller must Close it.
func Start() (*Server, error) { return StartOn("127.0.0.1") }

// StartOn is Start for another address of this machine.
func StartOn(host string) (*Server, error) {
	os.Setenv("AWS_ACCESS_KEY_ID", Key)
	os.Setenv("AWS_SECRET_ACCESS_KEY", Key)
	s := &Server{prefix: strings.ToLower(rand.Text()[:8])}
	if endpoint := os.Getenv(EndpointVariable); endpoint != "" {
		target, err := url.Parse(endpoint)
		if err != nil {
			return nil, err
		}
		proxy := httputil.NewSingleHostReverseProxy(target) // it keeps the Host header, which is signed
		proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
		s.backend = proxy
	} else {
		memory := s3mem.New()
		if err := memory.CreateBucket(Bucket); err != nil {
			return nil, err
		}
		s.backend = gofakes3.New(memory).Server()
	}
	s.faults.Store(&faults{changed: make(chan struct{})})
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return nil, err
	}
	config := &http.Server{Handler: http.HandlerFunc(s.serve), ErrorLog: log.New(io.Discard, "", 0)} // clients die during their requests
	config.IdleTimeout = idleTimeout
	s.faulty, s.plain = &httptest.Server{Listener: listener, Config: config}, httptest.NewServer(s.backend)
	s.faulty.Start()
	s.URL = fmt.Sprintf("s3://%s/%s?endpoint=%s", Bucket, s.prefix, s.faulty.URL)
	s.Direct, err = store.Open(fmt.Sprintf("s3://%s/%s?endpoint=%s", Bucket, s.prefix, s.plain.URL))
	return s, err
}

// Close stops the server.
func (s *Server) Close() {
	s.SetFaults(nil)
	s.faulty.CloseClientConnections()
	s.faulty.Close()
	s.plain.Close()
}

// SetFaults makes choose decide about the requests from now on. It may block to delay one, and may be nil. Requests that hang fail.
func (s *Server) SetFaults(choose func(Request) Fault) {
	close(s.faults.Swap(&faults{choose, make(chan struct{})}).changed)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	q := Request{Name: strings.TrimPrefix(r.URL.Path, "/"+Bucket+"/"+s.prefix+"/")}
	switch {
	case r.Method == http.MethodPut:
		q.Operation = store.Put
	case r.Method == http.MethodDelete:
		q.Operation = store.Delete
	case r.URL.Query().Has("list-type"):
		q = Request{store.List, strings.TrimPrefix(r.URL.Query().Get("prefix"), s.prefix+"/")}
	default:
		q.Operation = store.Get
	}
	fault, f := None, s.faults.Load()
	if f.choose != nil {
		fault = f.choose(q)
	}
	switch fault {
	case None:
		s.backend.ServeHTTP(w, r)
	case LoseAnswer:
		s.backend.ServeHTTP(httptest.NewRecorder(), r.WithContext(context.WithoutCancel(r.Context())))
		panic(http.ErrAbortHandler)
	case Hang:
		select {
		case <-f.changed:
		case <-r.Context().Done():
		}
		panic(http.ErrAbortHandler)
	case Disconnect:
		panic(http.ErrAbortHandler)
	case Endless:
		serveEndless(w, r, q.Operation)
	default:
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>")
	}
}

func serveEndless(w http.ResponseWriter, r *http.Request, operation store.Operation) {
	if operation != store.List {
		w.Header().Set("Last-Modified", http.TimeFormat) // the client needs a date
		_, _ = io.Copy(w, rand.Reader)                   // until the client leaves
		return
	}
	token, prefix := rand.Text(), r.URL.Query().Get("prefix")
	fmt.Fprintf(w, "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", token)
	for i := range 1000 {
		fmt.Fprintf(w, "<Contents><Key>%s%s%0900d</Key></Contents>", prefix, token, i)
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

// Names returns the names of all objects below a directory.
func Names(ctx context.Context, s store.Store, dir string) (all []string, _ error) {
	names, err := s.List(ctx, dir)
	for i := 0; i < len(names) && err == nil; i++ {
		below := names[i : i+1]
		if strings.HasSuffix(names[i], "/") {
			below, err = Names(ctx, s, names[i])
		}
		all = append(all, below...)
	}
	return all, err
}
