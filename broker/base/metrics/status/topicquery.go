package status

import (
	"time"

	"millrace/broker/base/extension"
)

// TopicInterval is the time between two points of a topic's history.
const TopicInterval = 10 * time.Second

// NodeRequest declares the request for a Node. It is no extension.Call, because it is encoded differently.
var NodeRequest = extension.Kind{Type: 101, Needs: extension.DescribeCluster}

// TopicCall names a topic.
var TopicCall = extension.Call[TopicQuery, TopicHistory]{Type: 109, Needs: extension.DescribeTopic}

// QueueCall names a queue. It needs Describe on the topic and on the group. The queue feature answers it.
var QueueCall = extension.Call[TopicQuery, History[QueuePoint]]{Type: 106, Needs: extension.DescribeTopic}

// TopicQuery asks one broker for its part of the history of a topic or a queue.
type TopicQuery struct {
	History time.Duration `json:"history"`
}

// History has a point for each multiple of TopicInterval in [From, To] at which a figure was not zero.
type History[P any] struct {
	From   int64 `json:"from"` // Unix seconds; both are 0 before the first point
	To     int64 `json:"to"`
	Points []P   `json:"points,omitempty"`
	// Omitted means that points may be missing, because the broker follows only busier topics or queues.
	Omitted bool `json:"omitted,omitzero"`
}

// TopicHistory is the traffic of a topic.
type TopicHistory = History[TopicPoint]

// Point is an element of a History, which can be summed over the brokers.
type Point[P any] interface {
	Unix() int64
	// At returns the point with another time.
	At(unix int64) P
	// Plus returns the sum of two points that have the same time.
	Plus(P) P
}

// TopicPoint is the traffic per second in the interval that ends at Time.
type TopicPoint struct {
	Time       int64   `json:"time"`
	BytesIn    float32 `json:"bytes_in"`
	BytesOut   float32 `json:"bytes_out"`
	RecordsIn  float32 `json:"records_in"`
	RecordsOut float32 `json:"records_out"`
}

// Unix implements Point.
func (p TopicPoint) Unix() int64 { return p.Time }

// At implements Point.
func (p TopicPoint) At(unix int64) TopicPoint {
	p.Time = unix
	return p
}

// Plus implements Point.
func (p TopicPoint) Plus(o TopicPoint) TopicPoint {
	return TopicPoint{p.Time, p.BytesIn + o.BytesIn, p.BytesOut + o.BytesOut, p.RecordsIn + o.RecordsIn, p.RecordsOut + o.RecordsOut}
}

// QueuePoint has the jobs of a queue at Time, and its rates per second in the half minute before.
type QueuePoint struct {
	Time      int64   `json:"time"`
	Ready     float32 `json:"ready,omitzero"`
	Locked    float32 `json:"locked,omitzero"`
	Retrying  float32 `json:"retrying,omitzero"`
	Delayed   float32 `json:"delayed,omitzero"`
	Delivered float32 `json:"delivered,omitzero"`
	Accepted  float32 `json:"accepted,omitzero"`
	Failed    float32 `json:"failed,omitzero"`
	Unknown   bool    `json:"unknown,omitzero"` // a partition could not be counted
}

// Unix implements Point.
func (p QueuePoint) Unix() int64 { return p.Time }

// At implements Point.
func (p QueuePoint) At(unix int64) QueuePoint {
	p.Time = unix
	return p
}

// Plus implements Point.
func (p QueuePoint) Plus(o QueuePoint) QueuePoint {
	return QueuePoint{
		Time: p.Time, Ready: p.Ready + o.Ready, Locked: p.Locked + o.Locked, Retrying: p.Retrying + o.Retrying, Delayed: p.Delayed + o.Delayed,
		Delivered: p.Delivered + o.Delivered, Accepted: p.Accepted + o.Accepted, Failed: p.Failed + o.Failed, Unknown: p.Unknown || o.Unknown,
	}
}
