package telemetry

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/segment/batch"
)

type fixture struct {
	*Service
	t     *testing.T
	image *meta.Image
}

func (f *fixture) Image() *meta.Image { return f.image }

func newFixture(t *testing.T, props map[string]string) *fixture {
	cfg, _, err := config.NewTable().Load(props)
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{t: t, image: meta.NewImage(cfg, "cluster")}
	f.Service = New(f.Image)
	return f
}

// run runs a test in virtual time. The test must not decompress, because the pooled decoders outlive it.
func run(t *testing.T, props map[string]string, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) { test(newFixture(t, props)) })
}

// subscribe sets configs, given as KEY=VALUE, on a subscription.
func (f *fixture) subscribe(name string, configs ...string) {
	for _, c := range configs {
		key, value, _ := strings.Cut(c, "=")
		var err error
		f.image, err = f.image.With([]meta.Change{
			&meta.ConfigRecord{Resource: meta.Resource{Type: meta.ClientMetricsResource, Name: name}, Key: key, Value: &value},
		})
		if err != nil {
			f.t.Fatal(err)
		}
	}
}

type client struct {
	*fixture
	server.Client
	got kmsg.GetTelemetrySubscriptionsResponse
}

func (f *fixture) connect(clientID string) *client {
	c := &client{fixture: f, Client: server.Client{ID: clientID, Software: "lib", SoftwareVersion: "1.2", Host: "10.0.0.1", Port: 7}}
	c.get(nil)
	return c
}

func (f *fixture) wantError(code int16, want error) {
	f.t.Helper()
	if got := kerr.ErrorForCode(code); got != want {
		f.t.Fatalf("got %v, want %v", got, want)
	}
}

func (c *client) get(want error) {
	c.t.Helper()
	resp := c.GetTelemetrySubscriptions(c.Client, &kmsg.GetTelemetrySubscriptionsRequest{ClientInstanceID: c.got.ClientInstanceID})
	c.wantError(resp.ErrorCode, want)
	if want == nil {
		c.got = *resp
	}
}

func (c *client) send(want error, req kmsg.PushTelemetryRequest) {
	c.t.Helper()
	req.ClientInstanceID, req.SubscriptionID = c.got.ClientInstanceID, c.got.SubscriptionID
	c.wantError(c.PushTelemetry(c.Client, &req).ErrorCode, want)
}

// pushOnTime waits for the interval and pushes.
func (c *client) pushOnTime(metrics ...*metricspb.Metric) {
	c.t.Helper()
	time.Sleep(time.Duration(c.got.PushIntervalMillis) * time.Millisecond)
	c.send(nil, kmsg.PushTelemetryRequest{Metrics: encode(metrics...)})
}

func (f *fixture) wantSamples(want map[string]float64) {
	f.t.Helper()
	got := map[string]float64{}
	for _, s := range f.Samples() {
		got[strings.TrimSpace(s.ClientID+" "+s.Name+" "+s.Attributes)] = s.Value
	}
	if !maps.Equal(got, want) || f.Stats().Series != int64(len(want)) {
		f.t.Fatalf("got %v and %+v, want %v", got, f.Stats(), want)
	}
}

func gauge(name string, value float64, attributes ...*commonpb.KeyValue) *metricspb.Metric {
	return &metricspb.Metric{Name: name, Data: &metricspb.Metric_Gauge{Gauge: &metricspb.Gauge{
		DataPoints: []*metricspb.NumberDataPoint{{Attributes: attributes, Value: &metricspb.NumberDataPoint_AsDouble{AsDouble: value}}},
	}}}
}

func delta(name string, value int64) *metricspb.Metric {
	return &metricspb.Metric{Name: name, Data: &metricspb.Metric_Sum{Sum: &metricspb.Sum{
		IsMonotonic: true, AggregationTemporality: metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA,
		DataPoints: []*metricspb.NumberDataPoint{{Value: &metricspb.NumberDataPoint_AsInt{AsInt: value}}},
	}}}
}

func attribute(key, value string) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: key, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: value}}}
}

func encode(metrics ...*metricspb.Metric) []byte {
	payload, _ := proto.Marshal(&metricspb.MetricsData{
		ResourceMetrics: []*metricspb.ResourceMetrics{{ScopeMetrics: []*metricspb.ScopeMetrics{{Metrics: metrics}}}},
	})
	return payload
}

var codecs = []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

func compress(codec kgo.CompressionCodec, payload []byte) kmsg.PushTelemetryRequest {
	compressor, _ := kgo.DefaultCompressor(codec)
	compressed, used := compressor.Compress(new(bytes.Buffer), payload)
	return kmsg.PushTelemetryRequest{CompressionType: int8(used), Metrics: compressed}
}

func TestAClientGetsTheUnionOfTheSubscriptionsThatMatchIt(t *testing.T) {
	run(t, nil, func(f *fixture) {
		f.subscribe("everyone", "metrics=b.,a.", "interval.ms=9000")
		f.subscribe("apps", "metrics=a.,c.", "interval.ms=2000",
			`match=client_id=app-\d,client_software_version=1.*,client_source_address=10.0.0.1,client_source_port=7`)
		f.subscribe("other library", "metrics=*", "match=client_software_name=li")
		for id, want := range map[string]string{"app-1": "[a. b. c.] 2000", "app-12": "[a. b.] 9000"} {
			if got := f.connect(id).got; fmt.Sprint(got.RequestedMetrics, got.PushIntervalMillis) != want {
				f.t.Errorf("%s: got %+v, want %s", id, got, want)
			}
		}
	})
}

func TestRequestsArePacedAndFollowChanges(t *testing.T) {
	run(t, nil, func(f *fixture) {
		f.subscribe("s", "metrics=a")
		c := f.connect("c")
		c.get(kerr.ThrottlingQuotaExceeded)
		c.send(nil, kmsg.PushTelemetryRequest{})
		c.send(kerr.ThrottlingQuotaExceeded, kmsg.PushTelemetryRequest{})
		f.subscribe("s", "metrics=b")
		c.send(kerr.UnknownSubscriptionID, kmsg.PushTelemetryRequest{})
		c.get(nil)
		c.send(kerr.UnsupportedCompressionType, kmsg.PushTelemetryRequest{CompressionType: 9})
		c.get(nil)
		f.Service = New(f.Image) // another broker
		c.pushOnTime()
		c.send(nil, kmsg.PushTelemetryRequest{Terminating: true})
		c.send(kerr.InvalidRequest, kmsg.PushTelemetryRequest{Terminating: true})
	})
}

func TestSubscribedMetricsAreKeptUntilTheClientIsSilent(t *testing.T) {
	run(t, nil, func(f *fixture) {
		f.subscribe("s", "metrics=a.", "interval.ms=30000")
		c := f.connect("c\xff")
		c.pushOnTime(gauge("a.gone", 1), delta("a.total", 2), delta("a.idle", 7), gauge("unsubscribed", 1))
		c.pushOnTime(gauge("a.lag", 1.5, attribute("topic", "t"), attribute("partition", "0")), delta("a.total", 3))
		time.Sleep(80 * time.Second)
		f.wantSamples(map[string]float64{"c? a.lag partition=0,topic=t": 1.5, "c? a.total": 5, "c? a.idle": 7})
		time.Sleep(20 * time.Second)
		f.wantSamples(nil)
	})
}

func TestSeriesAndInstancesAreBounded(t *testing.T) {
	run(t, map[string]string{"telemetry.max.series": "1002"}, func(f *fixture) {
		f.subscribe("s", "metrics=*", "interval.ms=100")
		var many []*metricspb.Metric
		for i := range 2 * maxSeriesPerInstance {
			many = append(many, gauge(fmt.Sprint(i), 0))
		}
		greedy, modest, long := f.connect("greedy"), f.connect("modest"), strings.Repeat("x", maxLabelBytes+1)
		greedy.pushOnTime(many...)
		modest.pushOnTime(gauge(long, 1), gauge("m", 1, attribute("k", long)), gauge("a", 1), gauge("b", 1), gauge("c", 1))
		modest.pushOnTime(gauge("c", 2), gauge("b", 2), gauge("a", 2))
		if s := f.Stats(); s.Series != 1002 || s.DroppedPoints != maxSeriesPerInstance+4 {
			f.t.Fatalf("%+v", s)
		}
		for range maxInstances - 1 {
			f.connect("new")
		}
		f.wantSamples(map[string]float64{"modest a": 2, "modest b": 2})
		if s := f.Stats(); s.Instances != maxInstances {
			f.t.Fatalf("%+v", s)
		}
	})
}

func TestAPushIsBoundedBeforeAndAfterDecompression(t *testing.T) {
	f := newFixture(t, map[string]string{"telemetry.max.bytes": "1000"})
	f.subscribe("s", "metrics=*")
	large := encode(slices.Repeat([]*metricspb.Metric{gauge("g", 1)}, 100)...)
	f.connect("c").send(kerr.TelemetryTooLarge, kmsg.PushTelemetryRequest{Metrics: large})
	f.connect("c").send(kerr.InvalidRecord, kmsg.PushTelemetryRequest{Metrics: large[:50]})
	want := map[string]float64{}
	for i, codec := range codecs {
		f.connect("c").send(kerr.TelemetryTooLarge, compress(codec, large))
		f.connect("c").send(nil, compress(codec, encode(gauge(fmt.Sprint(i), 1))))
		want[fmt.Sprint("c ", i)] = 1
	}
	f.wantSamples(want)
}

// One invalid label would make the whole metrics page fail.
func FuzzDecode(f *testing.F) {
	payload := encode(gauge("g", 1, attribute("k", "v")), delta("d", 2))
	f.Add(int8(batch.None), payload)
	for _, codec := range codecs {
		req := compress(codec, payload)
		f.Add(req.CompressionType, req.Metrics)
	}
	f.Fuzz(func(t *testing.T, codec int8, payload []byte) {
		points, _, _ := decode(batch.Codec(codec), payload, 1<<16, func(string) bool { return true })
		for _, p := range points {
			if max(len(p.Name), len(p.Attributes)) > maxLabelBytes || !utf8.ValidString(p.Name) || !utf8.ValidString(p.Attributes) {
				t.Fatalf("invalid series %+v", p.Series)
			}
		}
	})
}

func TestAFloodOfInstancesDoesNotEvictThoseOfAnotherUser(t *testing.T) {
	run(t, nil, func(f *fixture) {
		f.subscribe("s", "metrics=*", "interval.ms=100")
		f.connect("quiet").pushOnTime(gauge("a", 1))
		for range maxInstances {
			f.GetTelemetrySubscriptions(server.Client{Host: "10.0.0.2"}, &kmsg.GetTelemetrySubscriptionsRequest{})
		}
		f.wantSamples(map[string]float64{"quiet a": 1})
	})
}
