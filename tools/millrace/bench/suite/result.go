package suite

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"millrace/bench/load"
	"millrace/bench/load/histogram"
	"millrace/tools/client/selftest"
	"millrace/tools/millrace/bench/limit"
)

// format is the version of Result's JSON.
const format = 1

// Result is the outcome of a run against one cluster. MB is 10^6 bytes of record values.
type Result struct {
	Format  int          `json:"format"`
	Label   string       `json:"label"`
	Time    time.Time    `json:"time"`
	Plan    Plan         `json:"plan"`
	Cluster load.Cluster `json:"cluster"`
	Client  Client       `json:"client"`
	Tests   []Test       `json:"tests"`
	// Setup says what lowers or distorts the result. It is only for readers of the JSON: a report derives it again.
	Setup []string `json:"setup,omitempty"`
	// Unsteady is set if the warm-up ran out of time or bytes before its rate was steady.
	Unsteady bool `json:"unsteady,omitempty"`
	// Estimate is from the cluster's last self-test, if it has one.
	Estimate    selftest.Estimate `json:"estimate,omitzero"`
	Search      []Trial           `json:"search,omitempty"`
	SearchError string            `json:"search_error,omitempty"` // why trials are missing
	// GreatestRate is that of the best trial that was kept, or 0.
	GreatestRate float64 `json:"greatest_records_per_s,omitempty"`

	written int64 // the records of the warm-up and of the produce test
}

// Client describes the side that made the load.
type Client struct {
	Version string `json:"version"`
	Machine string `json:"machine"`
	CPUs    int    `json:"cpus"`
}

// Test is the outcome of one test.
type Test struct {
	Name        string  `json:"name"`
	Records     int64   `json:"records"`
	Seconds     float64 `json:"seconds"`
	RecordsPerS float64 `json:"records_per_s"`
	MBPerS      float64 `json:"mb_per_s"`
	ClientCPUS  float64 `json:"client_cpu_s"`
	// Acknowledged is the latency until the producer has the acknowledgement, and EndToEnd until a consumer has the record.
	Acknowledged Percentiles `json:"acknowledged,omitempty"`
	EndToEnd     Percentiles `json:"end_to_end,omitempty"`
	Timeline     []Sample    `json:"timeline"`
	// Consumed is the number of records that consumers read during the produce test.
	Consumed int64 `json:"consumed,omitempty"`
	// Raw says which client ran, as in Plan. Only the raw client has BatchRecords.
	Raw          bool `json:"raw_client"`
	BatchRecords int  `json:"batch_records,omitempty"`
	// Verified is set if consumers read exactly the batches that were acknowledged. A difference ends the run with an error.
	Verified bool `json:"verified"`
	// Retries counts how often a raw client connected again.
	Retries int64 `json:"retries,omitempty"`
	// Only the throughput tests have a limit.
	Limit    limit.Verdict  `json:"limit,omitzero"`
	Evidence limit.Evidence `json:"evidence,omitzero"`

	steady   bool          // of a warm-up
	meanWait time.Duration // for an acknowledgement
	// tailLag and tailThrottled are those of load.Result.
	tailLag       int64
	tailThrottled bool
}

// Sample is the number of records that a test had completed some seconds after its start.
type Sample struct {
	Seconds float64 `json:"seconds"`
	Records int64   `json:"records"`
}

// Percentiles is a distribution of latencies in ascending order. It ends with the maximum, as percentile 100.
type Percentiles []Percentile

// Percentile is the latency that Percent of the records did not exceed.
type Percentile struct {
	Percent float64 `json:"percent"`
	Ms      float64 `json:"ms"`
}

// percents are spread about evenly over a logarithmic axis of the tail.
var percents = []float64{0, 25, 50, 65, 75, 85, 90, 93, 95, 97, 98, 99, 99.3, 99.5, 99.7, 99.8, 99.9, 99.93, 99.95, 99.97, 99.98, 99.99, 99.995, 99.998, 99.999}

// percentilesOf leaves out the percentiles that too few records were measured for.
func percentilesOf(h *histogram.Histogram) (out Percentiles) {
	if h == nil || h.Count() == 0 {
		return nil
	}
	at := func(percent float64) Percentile {
		return Percentile{percent, float64(h.Quantile(percent/100).Microseconds()) / 1000}
	}
	for _, percent := range percents {
		if h.Count() >= int64(math.Round(100/(100-percent))) {
			out = append(out, at(percent))
		}
	}
	return append(out, at(100))
}

// At returns a percentile in milliseconds, or NaN if it was not measured.
func (ps Percentiles) At(percent float64) float64 {
	for _, p := range ps {
		if p.Percent == percent {
			return p.Ms
		}
	}
	return math.NaN()
}

// Test returns the named test. If it did not run, the result has no name.
func (r Result) Test(name string) Test {
	for _, t := range r.Tests {
		if t.Name == name {
			return t
		}
	}
	return Test{}
}

// Read parses a JSON list of results.
func Read(r io.Reader) (results []Result, err error) {
	err = json.NewDecoder(r).Decode(&results)
	if errors.As(err, new(*json.UnmarshalTypeError)) { // its text names Go's types
		err = errors.New("the JSON has another structure")
	}
	if err != nil || len(results) == 0 {
		return nil, fmt.Errorf("not a results file of `millrace bench`: %w", cmp.Or(err, io.EOF))
	}
	for _, r := range results {
		if r.Format != format {
			return nil, fmt.Errorf("the results have format %d, but this version reads format %d", r.Format, format)
		}
	}
	return results, nil
}
