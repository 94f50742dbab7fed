package main

import (
	"errors"
	"fmt"
	"net"
	"sync"
)

// server holds the topics and wakes fetches that wait for records.
type server struct {
	dir    string
	direct bool
	// bare is set if partitions have no files, because the sink stores their data.
	bare bool
	host string
	port int32

	mu     sync.Mutex
	topics map[string][]*partition
	// changed is closed, and replaced, when any partition has grown.
	changed chan struct{}
}

func newServer(dir string, direct bool) *server {
	return &server{dir: dir, direct: direct, topics: map[string][]*partition{}, changed: make(chan struct{})}
}

// serve accepts connections until the listener is closed.
func (s *server) serve(l net.Listener) error {
	addr, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return fmt.Errorf("listen address %v is not TCP", l.Addr())
	}
	s.host, s.port = addr.IP.String(), int32(addr.Port)
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		go s.serveConn(c.(*net.TCPConn))
	}
}

// create creates a topic and its files. It reports false if the topic already exists.
func (s *server) create(name string, partitions int) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.topics[name]; ok {
		return false, nil
	}
	parts := make([]*partition, 0, partitions)
	for i := range partitions {
		if s.bare {
			parts = append(parts, &partition{})
			continue
		}
		p, err := openPartition(fmt.Sprintf("%s/%s-%d", s.dir, name, i), s.direct, s.grown)
		if err != nil {
			for _, p := range parts {
				p.close()
			}
			return false, err
		}
		parts = append(parts, p)
	}
	s.topics[name] = parts
	return true, nil
}

// remove deletes a topic and its files at once.
func (s *server) remove(name string) bool {
	s.mu.Lock()
	parts, ok := s.topics[name]
	delete(s.topics, name)
	s.mu.Unlock()
	for _, p := range parts {
		if !s.bare {
			p.close()
		}
	}
	return ok
}

// partition returns the given partition, or nil if it does not exist.
func (s *server) partition(topic string, index int32) *partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	parts := s.topics[topic]
	if index < 0 || int(index) >= len(parts) {
		return nil
	}
	return parts[index]
}

// grown wakes the fetches that wait.
func (s *server) grown() {
	s.mu.Lock()
	close(s.changed)
	s.changed = make(chan struct{})
	s.mu.Unlock()
}

// growth returns a channel that is closed when any partition next grows.
func (s *server) growth() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}
