package security

import (
	"crypto/x509"
	"testing"
	"time"

	"pgregory.net/rapid"

	"millrace/broker/base/metrics/condition"
)

func TestTheCertificateThatExpiresFirstDecidesTheCondition(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	rapid.Check(t, func(t *rapid.T) {
		certs, daysLeft := []*x509.Certificate{nil}, 1000
		for _, days := range rapid.SliceOfN(rapid.SampledFrom([]int{-1, 0, 13, 14, 365}), 0, 3).Draw(t, "days") {
			certs, daysLeft = append(certs, &x509.Certificate{NotAfter: now.AddDate(0, 0, days)}), min(daysLeft, days)
		}
		var l condition.List
		checkExpiry(&l, now, condition.Problem, "the certificate", "renew it", certs...)
		if (len(l) == 1) != (daysLeft < 14) || len(l) == 1 && (l[0].Severity == condition.Problem) != (daysLeft < 0) {
			t.Fatalf("with %d days left, the conditions are %v", daysLeft, l)
		}
	})
}
