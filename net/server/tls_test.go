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

	"millrace/net/certs/certstest"
	"millrace/net/tlsconf"
	"millrace/net/wait"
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
	for _, test := range []func(*testing.T){
		TestEchoesFramesOfEachSize, TestFramesInPiecesOfAnySize, TestRequestsKnowTheirChecksums, TestLargeMemoryResponses,
		TestRepliesGoOutInRequestOrder, TestRepliesBeforeAFailureAreSent, TestRepliesBeforeARefusedFrameAreSent,
		TestRepliesBeforeARefusedFrameSurviveItsUnreadBytes, TestResponsesCompletedByAResumedConnectionAreSent,
		TestAConnectionPastItsBudgetIsNotRead, TestAClientThatDoesNotReadIsPaused, TestResponsesAreBuiltOnlyAsFastAsTheClientReads,
		TestAReaderWithoutProgressIsClosed, TestASlowSenderIsClosedAndASteadyOneIsNot,
		TestFileRangesOfEachSizeWarmAndCold, TestManySmallRangesShareASend, TestPipelinedColdRangesKeepTheirOrder,
		TestColdReadsPrefetchTheFollowingBlocks, TestClosingAConnectionDuringAColdReadReleasesTheFileAfterwards,
		TestAReadErrorIsReportedToTheFilesOwner, TestAFileShorterThanItsResponseClosesTheConnection,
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
	wait.Until(t, 10*time.Second, "the server lets go of the connection", func() bool { return s.Stats().Connections == 0 })
	body := bytes.Repeat([]byte("x"), 40<<10)
	c.send(frameOf(2, body))
	c.want(2, body)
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
