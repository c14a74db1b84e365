package load

import (
	"slices"
	"time"
)

// Summary holds the results of a run, with the same field names as `bizra-node load`.
type Summary struct {
	Targets            int            `json:"targets"`
	Rate               int            `json:"rate"`
	Offered            int            `json:"offered"`
	Sent               int            `json:"sent"`
	Admitted           int            `json:"admitted"`
	Rejected           map[string]int `json:"rejected"`
	Finalised          int            `json:"finalised"`
	Applied            int            `json:"applied"`
	ElapsedSeconds     float64        `json:"elapsedSeconds"`
	FinalisedPerSecond float64        `json:"finalisedPerSecond"`
	// From the scheduled submission until the client learns of finality.
	Latency Latency `json:"latencyMilliseconds"`
	// From the scheduled submission to the time in the next block's header, as in CometBFT's own report.
	HeaderLatency Latency  `json:"headerLatencyMilliseconds"`
	Errors        []string `json:"errors"`
}

// Latency holds percentiles in milliseconds.
type Latency struct {
	Mean float64 `json:"mean"`
	P50  float64 `json:"p50"`
	P95  float64 `json:"p95"`
	P99  float64 `json:"p99"`
	Max  float64 `json:"max"`
}

func newSummary(settings Settings, offered int, replies *replies) *Summary {
	return &Summary{
		Targets: len(settings.Nodes), Rate: settings.Rate, Offered: offered,
		Sent: replies.sent, Admitted: replies.admitted, Rejected: replies.rejected, Errors: replies.errors,
	}
}

func (s *Summary) finish(latencies, stamped []time.Duration) {
	s.Applied = s.Finalised
	if s.ElapsedSeconds > 0 {
		s.FinalisedPerSecond = float64(s.Finalised) / s.ElapsedSeconds
	}
	s.Latency, s.HeaderLatency = percentiles(latencies), percentiles(stamped)
}

func percentiles(times []time.Duration) Latency {
	if len(times) == 0 {
		return Latency{}
	}
	slices.Sort(times)
	milliseconds := func(time time.Duration) float64 { return float64(time.Microseconds()) / 1000 }
	at := func(percent int) float64 { return milliseconds(times[min(len(times)*percent/100, len(times)-1)]) }
	var sum time.Duration
	for _, time := range times {
		sum += time
	}
	return Latency{
		Mean: milliseconds(sum / time.Duration(len(times))),
		P50:  at(50), P95: at(95), P99: at(99), Max: milliseconds(times[len(times)-1]),
	}
}
