package isr

import (
	"testing"
	"time"
)

func TestAnAnswerRenewsTheLeaseOnlyOnceItsVersionIsApplied(t *testing.T) {
	const s = time.Second
	l := NewLease(0, 3*s)
	for i := range 10 * maxPendingAnswers {
		l.Answered(s, s, int64(i+1), false)
	}
	equal(t, len(l.pendingAnswers), maxPendingAnswers)
	equal(t, l.Standing(2*s), Current)
	equal(t, l.Standing(3*s), Outdated)
	equal(t, l.MetadataLag(3*s), 2*s)
	l.Applied(10 * maxPendingAnswers)
	equal(t, l.Standing(3*s), Current)
	equal(t, l.MetadataLag(3*s), 0)
	equal(t, l.Standing(4*s), Unconfirmed)
	l.SetUnreachable(2, 2)
	equal(t, l.Standing(4*s), Isolated)
	l.SetUnreachable(3, 4)
	equal(t, l.Standing(4*s), Outdated)
}

func TestAFencingNoticeEndsTheLeaseUntilItsMetadataIsApplied(t *testing.T) {
	l := NewLease(0, time.Second)
	l.Heard(5, true)
	equal(t, l.Standing(0), Fenced)
	l.Applied(5)
	equal(t, l.Standing(0), Current)
}

func TestALinkThatKeepsFailingStaysCut(t *testing.T) {
	var l Link
	for i := range 10 * MissesToCut {
		l.Tick(i%(MissesToCut+1) == MissesToCut)
		equal(t, l.Cut(), i >= MissesToCut-1)
	}
	for range intervalsToRestore {
		l.Tick(true)
	}
	equal(t, l.Cut(), false)
}
