package server

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/certs/certstest"
	"millrace/net/runtest"
	"millrace/net/tlsconf"
)

// overTLS reports whether startServer and dial use TLS in this test.
func overTLS(t testing.TB) bool { return strings.Contains(t.Name(), "OverTLS") }

func serverContext(t testing.TB, ca *certstest.Authority, clientAuth string) *tlsconf.Context {
	t.Helper()
	c, err := tlsconf.Load(tlsconf.Settings{
		Keystore: tlsconf.Store{Location: ca.Node("node").File}, Truststore: tlsconf.Store{Location: ca.File}, ClientAuth: clientAuth,
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Framing, reply order, budgets, deadlines, cold reads and shutdown must not depend on the transport.
func TestTheSameBehaviourOverTLS(t *testing.T) {
	runtest.SkipUnlessLong(t)
	for _, test := range []func(*testing.T){
		TestEchoesFramesOfEachSize, TestFramesInPiecesOfAnySize, TestLargeMemoryResponses,
		TestRepliesGoOutInRequestOrder, TestRepliesBeforeAFailureAreSent, TestRepliesBeforeARefusedFrameAreSent,
		TestRepliesBeforeARefusedFrameSurviveItsUnreadBytes, TestResponsesCompletedByAResumedConnectionAreSent,
		TestAConnectionPastItsBudgetIsNotRead, TestAClientThatDoesNotReadIsPaused, TestResponsesAreBuiltOnlyAsFastAsTheClientReads,
		TestAReaderWithoutProgressIsClosed, TestASlowSenderIsClosedAndASteadyOneIsNot,
		TestFileRangesOfEachSizeWarmAndCold, TestManySmallRangesShareASend, TestPipelinedColdRangesKeepTheirOrder,
		TestColdReadsPrefetchTheFollowingBlocks, TestClosingAConnectionDuringAColdReadReleasesTheFileAfterwards,
		TestAReadErrorIsReportedToTheFilesOwner, TestAFileShorterThanItsResponseClosesTheConnection,
		TestSlowReadersAreNotClosedForSocketMemory,
		TestShutdownAnswersRequestsInFlight, TestNoRequestStartsDuringAShutdown,
		TestAMuteSpacesPipelinedRequestsEvenAfterTheClientHasClosed, TestAMutedConnectionDelaysNeitherOthersNorTheShutdown,
		TestLargeFramesNeedALogin, TestOnlyALoginEndsTheLoginDeadline, TestUnfinishedLoginsCannotTakeAllMemory,
	} {
		_, name, _ := strings.Cut(runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name(), ".Test")
		t.Run(name, test)
	}
}

func TestADetachedConnectionKeepsWorkingOverTLS(t *testing.T) {
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		nc, err := r.Detach()
		if err != nil {
			t.Error(err)
			return
		}
		if _, ok := nc.(*tls.Conn).NetConn().(*tlsconf.Socket).Conn.(*net.TCPConn); !ok {
			t.Error("the transport is not a TCP connection")
		}
		go func() {
			defer nc.Close()
			_, _ = nc.Write(frameOf(1, nil))
			_, _ = io.Copy(nc, nc)
		}()
	})})
	c := dial(t, s)
	c.send(requestFrame(3, 1, nil))
	c.want(1, nil)
	runtest.Until(t, 10*time.Second, "the server lets go of the connection", func() bool { return s.Stats().Connections == 0 })
	body := bytes.Repeat([]byte("x"), 40<<10)
	c.send(frameOf(2, body))
	c.want(2, body)
}

// stallOverTLS has a client ask for a large response and not read it, on a socket with the given option. Once the socket is
// full, it returns the ciphertext that the server holds, and by how much the connection's charge exceeds the kernel's queues.
func stallOverTLS(t *testing.T, level, option, value int) (held, charged int) {
	body := make([]byte, 512<<10)
	for i := range body {
		body[i] = patternAt(int64(i))
	}
	conns := make(chan *Conn, 1)
	s := startServer(t, Options{MaxSocketBytes: 1 << 30, Handler: handlerFunc(func(r *Request) {
		if err := unix.SetsockoptInt(r.Conn.fd, level, option, value); err != nil {
			t.Error(err)
		}
		conns <- r.Conn
		respond(r, body)
	})})
	client := dial(t, s)
	client.send(requestFrame(3, 1, nil))
	c := <-conns
	runtest.Until(t, 10*time.Second, "the socket is full", func() bool {
		full := make(chan bool)
		c.Post(TaskFunc(func() {
			before := socketMemoryInfo(c.fd)
			c.loop.measureSocket(c)
			held, charged = c.tls.heldBytes(), int(c.socket.measuredBytes)-int(before[unix.SK_MEMINFO_WMEM_QUEUED]+before[unix.SK_MEMINFO_RMEM_ALLOC])
			full <- c.armed && before == socketMemoryInfo(c.fd)
		}))
		return <-full
	})
	client.want(1, body)
	return held, charged
}

func TestLittleIsEncryptedForAFullSocketOverTLS(t *testing.T) {
	if held, _ := stallOverTLS(t, unix.SOL_SOCKET, unix.SO_SNDBUF, 16<<10); held == 0 || held > 80<<10 {
		t.Errorf("%d bytes of ciphertext are held", held)
	}
	if c := (&Conn{socket: socketMemory{restricted: true}}); c.sealBytes() > restrictedSealBytes {
		t.Errorf("a restricted socket gets pieces of %d bytes", c.sealBytes())
	}
}

// With this option, which can also be set for the whole system, a socket accepts less than it has room for.
func TestHeldCiphertextCountsAsSocketMemoryOverTLS(t *testing.T) {
	if held, charged := stallOverTLS(t, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, 1<<10); held == 0 || charged != held {
		t.Errorf("%d bytes of ciphertext are held, and %d are charged", held, charged)
	}
}

func TestUnsentAnswersToKeyUpdatesAreBounded(t *testing.T) {
	var m memoryConn
	for answer := make([]byte, 27); len(m.out) <= maxControlBytes; {
		if _, err := m.Write(answer); err == errCiphertextFull {
			return
		}
	}
	t.Errorf("%d bytes wait to be sent", len(m.out))
}

// A producer with acks=0 closes as soon as it has written.
func TestRequestsBeforeCloseNotifyAreServedOverTLS(t *testing.T) {
	const requests = 200
	s := startServer(t, Options{MaxConnRequests: 2, Handler: handlerFunc(func(r *Request) { go r.ReplyNothing() })})
	c := dial(t, s)
	c.send(bytes.Repeat(requestFrame(0, 1, nil), requests))
	if err := c.Conn.(*tls.Conn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	c.wantClosed()
	if n := s.Stats().Requests; n != requests {
		t.Errorf("%d of %d requests began", n, requests)
	}
}

func TestACorruptRecordClosesTheConnectionOverTLS(t *testing.T) {
	c := dial(t, startServer(t, Options{Handler: echo}))
	record := append([]byte{23, 3, 3, 0, 40}, make([]byte, 40)...)
	if _, err := c.Conn.(*tls.Conn).NetConn().Write(record); err != nil {
		t.Fatal(err)
	}
	if _, _, err := c.receive(); err == nil || !strings.Contains(err.Error(), "bad record MAC") {
		t.Errorf("got %v", err)
	}
}
