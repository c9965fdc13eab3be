package web

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

var descRedisTransactions = prometheus.NewDesc("spacegrid_resp_transactions_total",
	"Scripts and transactions that this member's Redis port has completed, by how they ran.", []string{"route"}, nil)

func (s *Server) collectRedisTransactions(out chan<- prometheus.Metric) {
	counts := engine.Host(s.grid).PortCounts()
	for route, n := range map[string]uint64{"leader": counts.Leader.Load(), "one_partition": counts.Single.Load(), "across_partitions": counts.Across.Load()} {
		out <- prometheus.MustNewConstMetric(descRedisTransactions, prometheus.CounterValue, float64(n), route)
	}
}
