package telemetry

import (
	"slices"
	"strconv"
	"strings"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"millrace/segment/batch"
)

// maxLabelBytes bounds the name of a metric, and its attributes taken together.
const maxLabelBytes = 256

// maxNesting bounds the depth of a message. The value of an attribute is at depth 8.
const maxNesting = 16

// Series identifies a series among those of one client.
type Series struct {
	Name       string
	Attributes string // KEY=VALUE pairs, sorted and separated by commas
	Counter    bool   // the value never decreases
}

// point is one value of a push.
type point struct {
	Series
	value float64
	delta bool // value is the change since the previous push
}

// decode returns the points of the wanted gauges and sums in a push, and the number of other points. A metric of
// another type counts as one point. The error matches batch.ErrBomb if the payload expands beyond maxBytes.
func decode(codec batch.Codec, payload []byte, maxBytes int, wanted func(name string) bool) (points []point, dropped int, err error) {
	if codec != batch.None {
		if payload, err = batch.Decompress(codec, payload, maxBytes); err != nil {
			return nil, 0, err
		}
	}
	var data metricspb.MetricsData
	if err := (proto.UnmarshalOptions{DiscardUnknown: true, RecursionLimit: maxNesting}).Unmarshal(payload, &data); err != nil {
		return nil, 0, err
	}
	for _, resource := range data.ResourceMetrics {
		for _, scope := range resource.ScopeMetrics {
			for _, m := range scope.Metrics {
				values := slices.Concat(m.GetGauge().GetDataPoints(), m.GetSum().GetDataPoints()) // one of them is nil
				if len(values) == 0 || len(m.Name) > maxLabelBytes || !wanted(m.Name) {
					dropped += max(len(values), 1)
					continue
				}
				before := len(points)
				points = appendPoints(points, m, values)
				dropped += len(values) - (len(points) - before)
			}
		}
	}
	return points, dropped, nil
}

func appendPoints(points []point, m *metricspb.Metric, values []*metricspb.NumberDataPoint) []point {
	for _, v := range values {
		attributes := formatAttributes(v.Attributes)
		if len(attributes) > maxLabelBytes {
			continue
		}
		points = append(points, point{
			Series: Series{m.Name, attributes, m.GetSum().GetIsMonotonic()},
			value:  v.GetAsDouble() + float64(v.GetAsInt()), // one of them is 0
			delta:  m.GetSum().GetAggregationTemporality() == metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA,
		})
	}
	return points
}

func formatAttributes(attributes []*commonpb.KeyValue) string {
	pairs := make([]string, len(attributes))
	for i, a := range attributes {
		text := a.Value.GetStringValue()
		switch v := a.Value.GetValue().(type) {
		case *commonpb.AnyValue_IntValue:
			text = strconv.FormatInt(v.IntValue, 10)
		case *commonpb.AnyValue_BoolValue:
			text = strconv.FormatBool(v.BoolValue)
		case *commonpb.AnyValue_DoubleValue:
			text = strconv.FormatFloat(v.DoubleValue, 'g', -1, 64)
		}
		pairs[i] = a.Key + "=" + text
	}
	slices.Sort(pairs)
	return strings.Join(pairs, ",")
}
