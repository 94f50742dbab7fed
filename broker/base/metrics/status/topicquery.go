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

// TopicQuery asks one broker for its part of a topic's traffic. It is answered with a TopicHistory.
type TopicQuery struct {
	History time.Duration `json:"history"`
}

// TopicHistory has a point for each multiple of TopicInterval in [From, To] at which the topic had traffic.
type TopicHistory struct {
	From   int64        `json:"from"` // Unix seconds; both are 0 before the first point
	To     int64        `json:"to"`
	Points []TopicPoint `json:"points,omitempty"`
	// Omitted means that the topic may have had traffic, but the broker follows only busier ones.
	Omitted bool `json:"omitted,omitzero"`
}

// TopicPoint is the traffic per second in the interval that ends at Time.
type TopicPoint struct {
	Time       int64   `json:"time"`
	BytesIn    float32 `json:"bytes_in"`
	BytesOut   float32 `json:"bytes_out"`
	RecordsIn  float32 `json:"records_in"`
	RecordsOut float32 `json:"records_out"`
}

func (p TopicPoint) unix() int64 { return p.Time }
