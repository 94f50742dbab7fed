package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Metrics returns those of the node with an HTTP address, each summed over its labels. It fails if a required one is missing.
func Metrics(ctx context.Context, addr string, required ...string) (map[string]float64, error) {
	page, err := Get(ctx, "http://"+addr+"/metrics")
	sums := map[string]float64{}
	for line := range strings.Lines(string(page)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] != "#" {
			name, _, _ := strings.Cut(fields[0], "{")
			value, parseErr := strconv.ParseFloat(fields[len(fields)-1], 64)
			sums[name], err = sums[name]+value, cmp.Or(err, parseErr)
		}
	}
	for _, name := range required {
		if _, ok := sums[name]; !ok {
			return nil, cmp.Or(err, fmt.Errorf("%s has no metric %s", addr, name))
		}
	}
	return sums, err
}

// Metric returns the sum of a metric over the running nodes.
func (c *Cluster) Metric(ctx context.Context, name string) (sum int64, _ error) {
	err := Eventually(ctx, c, func(ctx context.Context) (err error) { // a node answers Kafka clients before it listens for HTTP
		sum = 0
		for _, n := range c.Running() {
			metrics, failed := Metrics(ctx, n.HTTP, name)
			sum, err = sum+int64(metrics[name]), errors.Join(err, failed)
		}
		return err
	})
	return sum, err
}
