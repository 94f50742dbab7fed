package broker

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/broker/config"
	"millrace/broker/group"
	"millrace/net/server"
	"millrace/segment"
)

// groupConfig is the part of the configuration that the group coordinator follows.
func groupConfig(c *config.Broker) group.Config {
	return group.Config{
		MinSessionTimeoutMs:      c.GroupMinSessionTimeoutMs,
		MaxSessionTimeoutMs:      c.GroupMaxSessionTimeoutMs,
		InitialRebalanceDelayMs:  c.GroupInitialRebalanceDelayMs,
		MaxSize:                  c.GroupMaxSize,
		OffsetsTopicPartitions:   c.OffsetsTopicPartitions,
		OffsetsTopicSegmentBytes: c.OffsetsTopicSegmentBytes,
		OffsetsRetentionMinutes:  c.OffsetsRetentionMinutes,
		RetentionCheckMs:         c.OffsetsRetentionCheckMs,
		MetadataMaxBytes:         c.OffsetMetadataMaxBytes,
		CommitTimeoutMs:          c.OffsetsCommitTimeoutMs,
	}
}

// filesForClients is how many file descriptors there may be before connections are refused. The rest is for segments: they
// could not be made, nor records be acknowledged, while clients hold them all.
func filesForClients() int {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil || limit.Cur > math.MaxInt32 {
		return 0
	}
	return int(limit.Cur - min(limit.Cur/8, 512))
}

// maxIdle is connections.max.idle.ms as the server wants it: below 0 connections may be silent for ever, as in Kafka.
func maxIdle(ms int64) time.Duration {
	const ever = math.MaxInt64
	if ms < 0 || ms > ever/int64(time.Millisecond) {
		return ever
	}
	return max(time.Duration(ms)*time.Millisecond, 1) // 0 would be the server's default
}

// maxOutputBytes bounds the answers that clients have not taken, without the records in them. They take little while clients read.
const maxOutputBytes = 128 << 20

// serverOptions is the part that the listeners and connections follow.
func (b *Broker) serverOptions(c *config.Broker, cores int, h server.Handler) server.Options {
	o := server.Options{
		Handler:         h,
		Logger:          b.log,
		Wakeups:         &b.wakeups,
		Loops:           cmp.Or(c.EventLoops, cores),
		MaxFrameBytes:   int(b.memory.frame),
		MaxControlBytes: int(min(b.memory.decode, b.memory.frame)),
		Limits:          func(from netip.Addr) (all, perIP int) { return b.meta.Image().Config.ConnectionLimits(from) },
		MaxFile:         filesForClients(),
		MaxIdle:         maxIdle(c.ConnectionsMaxIdleMs),
		MemoryPressure:  func() bool { return slices.ContainsFunc(b.dirs, (*segment.Dir).UnderPressure) },
		MaxInputBytes:   b.memory.input,
		MaxConnRequests: b.memory.queue,
		MaxOutputBytes:  b.memory.output,
	}
	for _, l := range c.Listeners {
		o.Listeners = append(o.Listeners, server.ListenerConfig{
			Name: l.Name, Host: l.Host, Port: int(l.Port),
			AdvertisedHost: l.AdvertisedHost, AdvertisedPort: l.AdvertisedPort,
		})
	}
	return o
}
