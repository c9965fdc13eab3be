package monitoring

import (
	"fmt"
	"time"
)

// Signal is one thing worth watching: a panel of the dashboard, and perhaps an alert.
type Signal struct {
	Row, Title string
	Unit       string // as Grafana names it
	Legend     string
	// Query is PromQL in which JOB stands for the matcher of the members, and WINDOW for the
	// range of a rate.
	Query string
	Alert *Alert
}

// Alert fires when the query of its signal has met a condition for some time.
type Alert struct {
	Name  string
	When  string // behind the query, such as "> 3"
	For   time.Duration
	Grave bool
	Says  string
	// Well and Ill are series for which it is silent, as near to its limit as can be, and for
	// which it fires. Values are in the notation of promtool, one a minute.
	Well, Ill Series
	// From is when the condition first holds with Ill: a rate takes two values.
	From time.Duration
	// Labels are those that the query leaves beside job.
	Labels map[string]string
}

// Series has values by the name and labels of a series.
type Series map[string]string

const (
	failures = `result=~"unavailable|indeterminate|full|internal"`
	// byClients leaves out probes, scrapes and consoles.
	byClients = `op!~"health|metrics|inspect|describe|connection"`
)

// Signals returns the table. Alerts are few because alarms do the thinking: these are what a
// member that is dead cannot say, and what takes a longer memory than a member has.
func Signals() []Signal {
	const minute, member, room = time.Minute, "{{instance}}", "{{unit}}/{{room}}"
	p99 := func(histogram, matchers, by string) string {
		return fmt.Sprintf("histogram_quantile(0.99, sum by (job, %s, le) (rate(%s_bucket{JOB%s}[WINDOW])))", by, histogram, matchers)
	}
	requests := func(ok, failed int) Series {
		return Series{
			`spacegrid_ops_total{JOB,result="ok"}`: fmt.Sprintf("0+%dx30", ok), `spacegrid_ops_total{JOB,result="indeterminate"}`: fmt.Sprintf("0+%dx30", failed),
		}
	}
	commits := func(quickOfThousand int) Series {
		const bucket = `spacegrid_commit_seconds_bucket{JOB,instance="m1",le=`
		return Series{bucket + `"0.4096"}`: fmt.Sprintf("0+%dx30", quickOfThousand), bucket + `"0.8192"}`: "0+1000x30", bucket + `"+Inf"}`: "0+1000x30"}
	}
	const up, leads, term = `up{JOB,instance="m1"}`, `spacegrid_raft_is_leader{JOB,group="1"}`, `spacegrid_raft_term{JOB,group="1"}`
	m1, group1 := map[string]string{"instance": "m1"}, map[string]string{"group": "1"}
	return []Signal{
		{"Health", "Alarms", "none", "{{name}}", `max by (name) (spacegrid_alarm{JOB})`, nil},
		{"Health", "Members up", "none", member, `up{JOB}`, &Alert{
			Name: "SpacegridMemberDown", When: "== 0", For: 2 * minute, Grave: true, Says: "Prometheus cannot scrape a member",
			Well: Series{up: "1+0x30"}, Ill: Series{up: "0+0x30"}, Labels: m1,
		}},
		{"Health", "Leaders per group", "none", "group {{group}}", `sum by (job, group) (spacegrid_raft_is_leader{JOB})`, &Alert{
			Name: "SpacegridGroupLeaderless", When: "== 0", For: minute, Grave: true, Says: "A group has no leader among the scraped members",
			Well: Series{leads: "1+0x30"}, Ill: Series{leads: "0+0x30"}, Labels: group1,
		}},
		// A rolling restart hands each group on and back, so only elections that go on are news.
		{"Health", "Elections in 15 minutes", "none", "group {{group}}", `max by (job, group) (changes(spacegrid_raft_term{JOB}[15m]))`, &Alert{
			Name: "SpacegridLeadersFlap", When: "> 3", For: 20 * minute, Says: "A group keeps changing its leader",
			Well: Series{term: "1+1x8 9+0x30"}, Ill: Series{term: "1+1x40"}, From: 4 * minute, Labels: group1,
		}},

		{"Requests", "By port", "ops", "{{door}}", `sum by (door) (rate(spacegrid_ops_total{JOB,` + byClients + `}[WINDOW]))`, nil},
		{"Requests", "By operation", "ops", "{{op}}", `sum by (op) (rate(spacegrid_ops_total{JOB,` + byClients + `}[WINDOW]))`, nil},
		{"Requests", "Latency by key, p99", "s", "{{op}}", p99("spacegrid_op_seconds", `,op=~"read|write|change|invoke"`, "op"), nil},
		{"Requests", "Failed, or outcome unknown", "percentunit", "share",
			`(sum by (job) (rate(spacegrid_ops_total{JOB,` + byClients + `,` + failures + `}[WINDOW])) or 0 * sum by (job) (spacegrid_ops_total{JOB}))` +
				` / sum by (job) (rate(spacegrid_ops_total{JOB,` + byClients + `}[WINDOW]))`, &Alert{
				Name: "SpacegridRequestsFail", When: "> 0.01", For: 10 * minute, Grave: true, Says: "More than 1% of requests fail with server-side errors",
				Well: requests(991, 9), Ill: requests(989, 11), From: minute,
			}},

		{"Replication", "Commits, p99", "s", member, p99("spacegrid_commit_seconds", "", "instance"), &Alert{
			Name: "SpacegridCommitsSlow", When: "> 0.5", For: 10 * minute, Says: "More than 1% of commits take over half a second",
			Well: commits(988), Ill: commits(987), From: minute, Labels: m1,
		}},
		{"Replication", "Disk syncs, p99", "s", member, p99("spacegrid_sync_seconds", "", "instance"), nil},
		{"Replication", "Commands queued for proposal", "short", member, `sum by (instance) (spacegrid_group_queue_commands{JOB})`, nil},
		{"Replication", "Members by version", "none", "{{version}}", `sum by (version) (spacegrid_build_info{JOB})`, nil},

		{"Sinks", "Lag", "s", "{{sink}}", `max by (sink) (spacegrid_pump_lag_seconds{JOB})`, nil},
		{"Sinks", "Backlog", "bytes", "{{sink}}", `sum by (sink) (spacegrid_pump_backlog_bytes{JOB})`, nil},
		{"Sinks", "Changes delivered", "ops", "{{sink}}", `sum by (sink) (rate(spacegrid_pump_durable_total{JOB}[WINDOW]))`, nil},
		{"Sinks", "Dead letters", "short", "{{sink}}", `sum by (sink) (spacegrid_pump_dead_letters{JOB})`, nil},

		{"Sites", "Stored lag", "s", "{{site}}", `max by (site) (spacegrid_site_stored_lag_seconds{JOB})`, nil},
		{"Sites", "Applied lag", "s", "{{site}}", `max by (site) (spacegrid_site_applied_lag_seconds{JOB})`, nil},
		{"Readers", "Lag", "s", "{{reader}}", `max by (reader) (spacegrid_reader_lag_seconds{JOB})`, nil},
		{"Readers", "Log kept by the database", "bytes", "{{reader}}", `max by (reader) (spacegrid_reader_retained_bytes{JOB})`, nil},
		{"Readers", "Changes applied", "ops", "{{reader}}", `sum by (reader) (rate(spacegrid_reader_changes_total{JOB}[WINDOW]))`, nil},
		{"Readers", "Look-ups on a miss", "ops", "{{reader}}", `sum by (reader) (rate(spacegrid_reader_lookups_total{JOB}[WINDOW]))`, nil},

		{"Capacity", "Memory as a share of the limit", "percentunit", member, `spacegrid_memory_live_bytes{JOB} / spacegrid_memory_limit_bytes{JOB}`, nil},
		{"Capacity", "Disk in use", "percentunit", member, `1 - spacegrid_disk_free_bytes{JOB} / spacegrid_disk_size_bytes{JOB}`, nil},
		{"Capacity", "Entries of the largest spaces, all copies", "short", "{{space}}", `topk(10, sum by (space) (spacegrid_space_entries{JOB}))`, nil},
		{"Capacity", "Blocked takes and claims", "short", member, `spacegrid_waiting_commands{JOB}`, nil},

		{"Waiting rooms", "Queue", "short", room, `max by (unit, room) (spacegrid_room_waiting_visitors{JOB})`, nil},
		{"Waiting rooms", "Longest wait", "s", room, `max by (unit, room) (spacegrid_room_wait_seconds{JOB})`, nil},
		{"Waiting rooms", "Admissions", "ops", room, `max by (unit, room) (rate(spacegrid_room_admitted_total{JOB}[WINDOW]))`, nil},
		{"Waiting rooms", "Answers", "ops", "{{answer}}", `sum by (answer) (rate(spacegrid_room_answers_total{JOB}[WINDOW]))`, nil},

		{"Workers", "Limit of calls", "short", member, `spacegrid_worker_limit_calls{JOB}`, nil},
		{"Workers", "Calls at the members", "short", member, `spacegrid_worker_running_calls{JOB}`, nil},
		{"Workers", "Calls that wait", "short", member, `spacegrid_worker_waiting_calls{JOB}`, nil},
		{"Workers", "Calls refused", "ops", member, `rate(spacegrid_worker_refused_total{JOB}[WINDOW])`, nil},

		{"Views", "Age of the oldest view", "s", "{{space}}", `max by (space) (spacegrid_view_age_seconds{JOB})`, nil},
		{"Views", "Size as a share of the maximum", "percentunit", "{{space}}", `max by (space) (spacegrid_view_bytes{JOB} / spacegrid_view_max_bytes{JOB})`, nil},
		{"Views", "Clients with views", "short", member, `sum by (instance) (spacegrid_view_clients{JOB})`, nil},
		{"Views", "Pending writes", "short", "{{space}}", `max by (space) (spacegrid_eventual_pending_writes{JOB})`, nil},

		{"Eventual spaces", "Oldest pending write", "s", "{{space}}", `max by (space) (spacegrid_eventual_pending_seconds{JOB})`, nil},
		{"Eventual spaces", "Replication delay", "s", "{{space}}", `max by (space) (spacegrid_eventual_delay_seconds{JOB})`, nil},
		{"Eventual spaces", "Collisions, measured", "ops", "{{space}}", `sum by (space) (rate(spacegrid_eventual_collisions_total{JOB}[WINDOW]))`, nil},
		{"Eventual spaces", "Collisions, predicted", "ops", "{{space}}", `avg by (space) (spacegrid_eventual_predicted_collision_rate{JOB})`, nil},
	}
}
