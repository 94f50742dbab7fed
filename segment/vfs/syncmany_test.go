package vfs

import "testing"

func TestKernelsWhoseSyncfsReportsErrorsAreRecognized(t *testing.T) {
	for release, reports := range map[string]bool{
		"4.19.0-26-amd64": false, "5.15.0-119-generic": false, "5.16.20": false, "5.17.0": true, "5.20-rc1": true,
		"6.1.0-25-cloud-amd64": true, "10.0": true, "strange": false,
	} {
		if got := atLeastLinux517(release); got != reports {
			t.Errorf("%s: %v", release, got)
		}
	}
}
