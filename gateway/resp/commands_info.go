package resp

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// redisVersion is the Redis version whose commands and replies this server follows. Some clients
// check it. Spacegrid's own version is reported separately.
const redisVersion = "7.2.4"

// infoSection is a part of INFO.
type infoSection struct {
	name string
	// extra sections are included only if they are requested by name, or if all sections are.
	extra bool
	write func(cs *connState, b *strings.Builder)
}

func infoSections() []infoSection {
	return []infoSection{
		{name: "Server", write: infoServer},
		{name: "Clients", write: infoClients},
		{name: "Memory", write: infoMemory},
		{name: "Persistence", write: infoPersistence},
		{name: "Stats", write: infoStats},
		{name: "Replication", write: infoReplication},
		{name: "CPU", write: infoCPU},
		{name: "Modules", write: func(*connState, *strings.Builder) {}},
		{name: "Commandstats", extra: true, write: infoCommands},
		{name: "Errorstats", write: infoErrors},
		{name: "Latencystats", extra: true, write: infoPercentiles},
		{name: "Cluster", write: infoCluster},
		{name: "Keyspace", write: infoKeyspace},
	}
}

func info(cs *connState, c Command) {
	wanted := func(s *infoSection) bool { return !s.extra }
	if len(c.Args) > 1 {
		names := map[string]bool{}
		for _, arg := range c.Args[1:] {
			names[strings.ToLower(quotable(arg, refusalQuote))] = true
		}
		wanted = func(s *infoSection) bool {
			return names["all"] || names["everything"] || names["default"] && !s.extra || names[strings.ToLower(s.name)]
		}
	}
	var b strings.Builder
	for _, s := range infoSections() {
		if !wanted(&s) || !cs.seesSection(s.name) {
			continue
		}
		if b.Len() > 0 {
			b.WriteString("\r\n")
		}
		b.WriteString("# " + s.name + "\r\n")
		s.write(cs, &b)
	}
	cs.out.Verbatim("txt", b.String())
}

// infoLine writes a line of INFO.
func infoLine(b *strings.Builder, name string, value any) { fmt.Fprintf(b, "%s:%v\r\n", name, value) }

func infoServer(cs *connState, b *strings.Builder) {
	h := cs.commands
	up := time.Since(h.started)
	infoLine(b, "redis_version", redisVersion)
	infoLine(b, "redis_git_sha1", "00000000")
	infoLine(b, "redis_git_dirty", 0)
	infoLine(b, "redis_mode", h.clusterWord("cluster", "standalone"))
	infoLine(b, "server_name", "spacegrid")
	infoLine(b, "spacegrid_version", h.config.Version)
	infoLine(b, "spacegrid_member", h.config.Self)
	infoLine(b, "os", runtime.GOOS+" "+runtime.GOARCH)
	infoLine(b, "arch_bits", strconv.IntSize)
	infoLine(b, "go_version", runtime.Version())
	infoLine(b, "process_id", os.Getpid())
	infoLine(b, "run_id", h.runID)
	infoLine(b, "tcp_port", h.config.Port)
	infoLine(b, "server_time_usec", h.grid.Wall().UnixMicro())
	infoLine(b, "uptime_in_seconds", int64(up/time.Second))
	infoLine(b, "uptime_in_days", int64(up/(24*time.Hour)))
	infoLine(b, "hz", 10)
	infoLine(b, "executable", "spacegrid")
	infoLine(b, "config_file", "")
}

func (h *Commands) stats() Stats {
	if server := h.server.Load(); server != nil {
		return server.Stats()
	}
	return Stats{}
}

func infoClients(cs *connState, b *strings.Builder) {
	s := cs.commands.stats()
	infoLine(b, "connected_clients", s.Open)
	infoLine(b, "cluster_connections", 0)
	infoLine(b, "maxclients", cs.commands.maxClients())
	infoLine(b, "blocked_clients", cs.commands.blocked.count())
	clients, _ := cs.commands.feed.trackingCounts()
	infoLine(b, "tracking_clients", clients)
}

// heapMetrics are the memory statistics that the runtime provides without stopping the world.
var heapMetrics = [...]string{"/memory/classes/heap/objects:bytes", "/memory/classes/total:bytes"}

func infoMemory(cs *connState, b *strings.Builder) {
	var samples [len(heapMetrics)]metrics.Sample
	for i, name := range heapMetrics {
		samples[i].Name = name
	}
	metrics.Read(samples[:])
	used, total := samples[0].Value.Uint64(), samples[1].Value.Uint64()
	infoLine(b, "used_memory", used)
	infoLine(b, "used_memory_human", megabytes(used))
	infoLine(b, "used_memory_rss", total)
	infoLine(b, "used_memory_rss_human", megabytes(total))
	limit, policy := cs.memorySettings()
	infoLine(b, "used_memory_dataset", cs.countedMemory())
	infoLine(b, "maxmemory", limit)
	infoLine(b, "maxmemory_human", megabytes(limit))
	infoLine(b, "maxmemory_effective", cmp.Or(cs.effectiveMemory(), limit))
	infoLine(b, "maxmemory_policy", policy.String())
	infoLine(b, "mem_allocator", "go")
	infoLine(b, "mem_clients_normal", cs.commands.stats().BufferBytes)
	infoLine(b, "mem_fragmentation_bytes", total-used)
	infoLine(b, "mem_fragmentation_ratio", fmt.Sprintf("%.2f", float64(total)/float64(max(used, 1))))
}

// maxMemory returns the member's memory limit in bytes, or 0 if it has none or the grid is remote.
func (h *Commands) maxMemory() uint64 {
	if h.grid.Node() == nil {
		return 0
	}
	return uint64(h.grid.Node().Monitor().Limits.Read().MaxMemory)
}

func megabytes(n uint64) string { return fmt.Sprintf("%.2fM", float64(n)/(1<<20)) }

func infoPersistence(_ *connState, b *strings.Builder) {
	infoLine(b, "loading", 0)
	infoLine(b, "async_loading", 0)
	infoLine(b, "rdb_changes_since_last_save", 0)
	infoLine(b, "rdb_bgsave_in_progress", 0)
	infoLine(b, "rdb_last_save_time", 0)
	infoLine(b, "rdb_last_bgsave_status", "ok")
	infoLine(b, "aof_enabled", 0)
	infoLine(b, "aof_rewrite_in_progress", 0)
	infoLine(b, "aof_last_write_status", "ok")
}

func infoStats(cs *connState, b *strings.Builder) {
	h := cs.commands
	reset, expiredBefore := h.statsAtReset.Load(), h.expiredAtReset.Load() // first, so that no difference is negative
	s := h.stats()
	rates := h.rates.read(time.Since(h.started), &s)
	h.lookups.take(&cs.lookups.lookupCounts)
	failed := int64(0)
	for _, e := range h.errors.list() {
		failed += e.times
	}
	infoLine(b, "total_connections_received", s.Accepted-reset.Accepted)
	infoLine(b, "total_commands_processed", s.Commands-reset.Commands)
	infoLine(b, "total_net_input_bytes", s.BytesIn-reset.BytesIn)
	infoLine(b, "total_net_output_bytes", s.BytesOut-reset.BytesOut)
	infoLine(b, "instantaneous_ops_per_sec", int64(rates.commands))
	infoLine(b, "instantaneous_input_kbps", fmt.Sprintf("%.2f", rates.bytesIn/1024))
	infoLine(b, "instantaneous_output_kbps", fmt.Sprintf("%.2f", rates.bytesOut/1024))
	infoLine(b, "rejected_connections", s.Refused-reset.Refused)
	infoLine(b, "expired_keys", h.expiredKeys(cs.ctx)-expiredBefore)
	infoLine(b, "evicted_keys", h.evictedKeys())
	infoLine(b, "keyspace_hits", h.lookups.hits.Load())
	infoLine(b, "keyspace_misses", h.lookups.misses.Load())
	infoChannels(h, b)
	infoLine(b, "total_error_replies", failed)
	infoLine(b, "total_reads_processed", s.Batches-reset.Batches)
	infoLine(b, "acl_access_denied_auth", h.refusedLogins.Load())
	infoLine(b, "client_output_buffer_limit_disconnections", s.SlowReaders-reset.SlowReaders)
	infoLine(b, "spacegrid_protocol_errors", s.ProtocolErrors-reset.ProtocolErrors)
	infoLine(b, "spacegrid_slow_readers", s.SlowReaders-reset.SlowReaders)
	infoLine(b, "spacegrid_buffer_bytes", s.BufferBytes)
}

// infoChannels describes this member alone, unlike PUBSUB.
func infoChannels(h *Commands, b *strings.Builder) {
	var s pubsub.Stats
	if h.bus != nil {
		s = h.bus.Stats()
	}
	_, keys := h.feed.trackingCounts()
	infoLine(b, "pubsub_channels", s.Channels)
	infoLine(b, "pubsub_patterns", s.Patterns)
	infoLine(b, "pubsubshard_channels", s.Shards)
	infoLine(b, "tracking_total_keys", keys)
}

// infoReplication reports a master without replicas, because replication is internal to the grid
// and every member accepts writes.
func infoReplication(cs *connState, b *strings.Builder) {
	infoLine(b, "role", "master")
	infoLine(b, "connected_slaves", 0)
	infoLine(b, "master_failover_state", "no-failover")
	infoLine(b, "master_replid", cs.commands.runID)
	infoLine(b, "master_replid2", strings.Repeat("0", len(cs.commands.runID)))
	infoLine(b, "master_repl_offset", 0)
	infoLine(b, "second_repl_offset", -1)
	infoLine(b, "repl_backlog_active", 0)
}

var cpuMetrics = [...]string{"/cpu/classes/user:cpu-seconds", "/cpu/classes/gc/total:cpu-seconds"}

func infoCPU(_ *connState, b *strings.Builder) {
	var samples [len(cpuMetrics)]metrics.Sample
	for i, name := range cpuMetrics {
		samples[i].Name = name
	}
	metrics.Read(samples[:])
	if user, system, ok := cpuTimes(); ok {
		infoLine(b, "used_cpu_sys", fmt.Sprintf("%.6f", system.Seconds()))
		infoLine(b, "used_cpu_user", fmt.Sprintf("%.6f", user.Seconds()))
	} else {
		infoLine(b, "used_cpu_user", fmt.Sprintf("%.6f", samples[0].Value.Float64()))
	}
	infoLine(b, "spacegrid_cpu_collector", fmt.Sprintf("%.6f", samples[1].Value.Float64()))
}

func infoErrors(cs *connState, b *strings.Builder) {
	for _, e := range cs.commands.errors.list() {
		infoLine(b, "errorstat_"+e.word, fmt.Sprintf("count=%d", e.times))
	}
}

func infoCluster(cs *connState, b *strings.Builder) {
	infoLine(b, "cluster_enabled", cs.commands.clusterWord("1", "0"))
}

// keyspaceShare limits the share of time spent counting keys for INFO. The counts are cached for
// this multiple of the time that counting took.
const keyspaceShare = 20

// keyspaceCache caches the key counts of the databases. Counting queries every group once per
// database, and monitoring tools call INFO every few seconds.
type keyspaceCache struct {
	mu     sync.Mutex // held while counting, so that one connection counts
	until  time.Time
	counts [Databases]keyCount
}

// keyCount is how many keys a database has, and how many of them expire.
type keyCount struct{ keys, expires int64 }

// count returns the key counts of all databases, from the cache if it is fresh. A database that
// cannot be counted is reported as empty.
func (k *keyspaceCache) count(cs *connState) [Databases]keyCount {
	k.mu.Lock()
	defer k.mu.Unlock()
	begun := time.Now()
	if begun.Before(k.until) {
		return k.counts
	}
	defer cs.asMember()()
	for db := range k.counts {
		n, err := cs.size(db)
		if err != nil || n == 0 {
			k.counts[db] = keyCount{}
			continue
		}
		k.counts[db] = keyCount{keys: n, expires: cs.expiring(db, n)}
	}
	took := time.Since(begun)
	k.until = begun.Add(keyspaceShare * took)
	return k.counts
}

const (
	// expiresSampleKeys is the number of keys sampled to count the expiring keys of a database.
	// Sampling also stops after expiresBytes or expiresTime.
	expiresSampleKeys = 10_000
	expiresBytes      = 16 << 20
	expiresTime       = 200 * time.Millisecond
)

// expiring returns the number of keys with an expiry in a database. If the sample does not cover
// the database, the result is an estimate, which is neither zero nor all keys if the sample
// contains both kinds.
func (cs *connState) expiring(db int, keys int64) int64 {
	id, err := cs.spaceOf(db)
	if err != nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(cs.ctx, expiresTime)
	defer cancel()
	seen, ending, size := int64(0), int64(0), 0
	from := grid.Bookmark{}
	for done := false; !done && seen < expiresSampleKeys && size < expiresBytes; {
		var page []grid.Entry
		if page, from, done, err = cs.commands.grid.Page(ctx, id, from, wholePage); err != nil {
			break
		}
		for i := range page {
			size += len(page[i].Key) + len(page[i].Value)
			if page[i].Deadline != space.Never {
				ending++
			}
		}
		seen += int64(len(page))
	}
	return min(keys, ending+max(0, keys-seen)*ending/max(seen, 1))
}

func infoKeyspace(cs *connState, b *strings.Builder) {
	for db, n := range cs.commands.keyspace.count(cs) {
		if n.keys > 0 {
			infoLine(b, "db"+strconv.Itoa(db), fmt.Sprintf("keys=%d,expires=%d,avg_ttl=0", n.keys, n.expires))
		}
	}
}
