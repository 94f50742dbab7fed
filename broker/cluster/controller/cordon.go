package controller

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// pathsOn returns the paths of a comma-separated list, made absolute as a broker would. It keeps a * as it is.
func pathsOn(im *meta.Image, broker int32, list string) (paths []string) {
	workDir, _ := im.BrokerSetting(broker, config.WorkDirSetting)
	for path := range strings.SplitSeq(list, ",") {
		switch path = strings.TrimSpace(path); {
		case path == "*" || filepath.IsAbs(path):
			paths = append(paths, filepath.Clean(path))
		case path != "":
			paths = append(paths, filepath.Join(workDir, path))
		}
	}
	return paths
}

// isCordoned reports whether all log dirs of a broker are cordoned (KIP-1066). A single node leaves that to its Placer.
func isCordoned(im *meta.Image, broker int32) bool {
	value, set := im.Overrides(meta.Resource{Type: meta.BrokerResource, Name: strconv.Itoa(int(broker))})[config.CordonedLogDirs]
	if !set {
		value, _ = im.BrokerSetting(broker, config.CordonedLogDirs)
	}
	if value == "" || im.IsSingleNode() {
		return false
	}
	cordoned := pathsOn(im, broker, value)
	dirs, known := im.BrokerSetting(broker, config.LogDirs)
	return slices.Contains(cordoned, "*") || known && !slices.ContainsFunc(pathsOn(im, broker, dirs), func(dir string) bool { return !slices.Contains(cordoned, dir) })
}

// checkTakesReplicas refuses new replicas on a cordoned or draining broker. existing lists the brokers that already have one.
func checkTakesReplicas(im *meta.Image, replicas, existing []int32) *apiError {
	for _, id := range replicas {
		if !slices.Contains(existing, id) && isCordoned(im, id) {
			return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes broker %d, but all its log directories are cordoned.", id)
		}
	}
	for _, id := range replicas {
		if !slices.Contains(existing, id) && isDraining(im, id) {
			return errorf(kerr.InvalidReplicaAssignment, "The manual partition assignment includes broker %d, which is being drained.", id)
		}
	}
	return nil
}

// checkCordonedDirs validates a new value of cordoned.log.dirs for another node, if its log dirs are known.
func checkCordonedDirs(im *meta.Image, broker int32, value string) *apiError {
	dirs, known := im.BrokerSetting(broker, config.LogDirs)
	cordoned := pathsOn(im, broker, value)
	if slices.Contains(cordoned, "*") {
		if len(cordoned) > 1 {
			return errorf(kerr.InvalidRequest, "When cordoned.log.dirs is set to *, it must not contain other values")
		}
		return nil
	}
	wrong := slices.DeleteFunc(cordoned, func(dir string) bool { return slices.Contains(pathsOn(im, broker, dirs), dir) })
	if !known || len(wrong) == 0 {
		return nil
	}
	return errorf(kerr.InvalidRequest, "Invalid entries in cordoned.log.dirs: [%s]. All cordoned log dirs must be entries of log.dirs or log.dir: %s.",
		strings.Join(wrong, ", "), dirs)
}
