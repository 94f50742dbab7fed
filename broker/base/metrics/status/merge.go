package status

// add adds the rates and gauges of o to s. Of the 99th percentiles and of WriterBusy, s keeps the higher.
func (s *Sample) add(o Sample) {
	s.Time = max(s.Time, o.Time)
	s.BytesIn += o.BytesIn
	s.BytesOut += o.BytesOut
	s.RecordsIn += o.RecordsIn
	s.Requests += o.Requests
	s.Errors += o.Errors
	s.Produce.add(o.Produce)
	s.Fetch.add(o.Fetch)
	s.FlushP99 = max(s.FlushP99, o.FlushP99)
	s.WriterBusy = max(s.WriterBusy, o.WriterBusy)
	s.Connections += o.Connections
	s.CPU += o.CPU
	s.RSSBytes += o.RSSBytes
	s.CacheBytes += o.CacheBytes
}

// add weights the median and the phases by the number of requests.
func (l *Latency) add(o Latency) {
	if o.Requests == 0 {
		return
	}
	l.Requests += o.Requests
	weight := o.Requests / l.Requests
	l.P50 += (o.P50 - l.P50) * weight
	l.P99 = max(l.P99, o.P99)
	l.Queue += (o.Queue - l.Queue) * weight
	l.Disk += (o.Disk - l.Disk) * weight
	l.Replication += (o.Replication - l.Replication) * weight
	l.Send += (o.Send - l.Send) * weight
}

// Mean merges consecutive samples of one node.
func Mean(samples []Sample) (s Sample) {
	for _, x := range samples {
		s.add(x)
	}
	n := int64(len(samples))
	s.Connections, s.RSSBytes, s.CacheBytes = s.Connections/n, s.RSSBytes/n, s.CacheBytes/n
	for _, rate := range []*float64{&s.BytesIn, &s.BytesOut, &s.RecordsIn, &s.Requests, &s.Errors, &s.CPU, &s.Produce.Requests, &s.Fetch.Requests} {
		*rate = round(*rate / float64(n))
	}
	for _, l := range []*Latency{&s.Produce, &s.Fetch} {
		l.P50, l.Queue, l.Disk, l.Replication, l.Send = round(l.P50), round(l.Queue), round(l.Disk), round(l.Replication), round(l.Send)
	}
	return s
}
