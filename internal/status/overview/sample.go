package overview

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/status/meter"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// MaxSpaces bounds the spaces whose entries a sample counts: a grid may have thousands.
const MaxSpaces = 500

// Sample is what a member says of itself. It crosses the wire as JSON between releases: a field
// that is added later must be one whose absence means unknown.
//
// The first fields have the names that they have in a member's status, which is what members of
// releases without samples are asked for.
type Sample struct {
	Ready   bool          `json:"ready"`
	Wall    time.Time     `json:"wall"`    // the time of day by its clock, when it answered
	Entries *int64        `json:"entries"` // of all its replicas; nil while one is too busy to count
	Missing string        `json:"missing,omitempty"`
	Groups  []GroupSample `json:"groups"`

	Sinks    []SinkSample      `json:"sinks,omitempty"`
	Readers  []Reader          `json:"readers,omitempty"`
	Backups  []BackupProblem   `json:"backups,omitempty"`
	Site     *Site             `json:"site,omitempty"`
	Stopping bool              `json:"stopping,omitempty"`
	Twins    map[string]string `json:"twins,omitempty"` // gossip addresses of second processes, by the name that they use
	Process  *Process          `json:"process,omitempty"`
	Disk     *Disk             `json:"disk,omitempty"` // nil without a data directory
	Limits   Limits            `json:"limits,omitzero"`
	// Admission is nil for a release without admission control.
	Admission *admission.Status `json:"admission,omitempty"`
	// ApplyError says why the file of --apply is not in force. It is empty if it is.
	ApplyError string `json:"apply_error,omitempty"`
	// Partial has the recent partial queries of the member and its workers.
	Partial []PartialQuery `json:"partial,omitempty"`
	// Scans has the recent searches of the member and its workers that lack an index.
	Scans []Scan `json:"scans,omitempty"`
	// Misfits has the units that no longer fit their tables.
	Misfits []Misfit `json:"misfits,omitempty"`
	// ZeroFields has the spaces of which programs have told this member that they read a field as zero.
	ZeroFields []ZeroField `json:"zero_fields,omitempty"`
	// MissingQueues are the spaces that do not exist, although the member or its workers claim jobs from them.
	MissingQueues []string `json:"missing_queues,omitempty"`
	// Limited has the memory limits at which writes are refused, because their policy is noeviction.
	Limited []LimitUse `json:"limited,omitempty"`
	// Foreign are the members of other clusters that gossip has met, each as "NAME at ADDRESS".
	Foreign []string `json:"foreign,omitempty"`
	// Emptied are the voters that have returned without data, if some group has no majority without them.
	Emptied []string `json:"emptied,omitempty"`
	// Certificate is nil in an open grid.
	Certificate *Certificate `json:"certificate,omitempty"`
	// Views are those of the first MaxSpaces replicated and eventual spaces, by name.
	Views []SpaceView `json:"views,omitempty"`
	// Deploying says that the member would be ready, but for units that it has not deployed yet.
	Deploying bool `json:"deploying,omitempty"`
	// Unready are the first MaxUnreadyUnits instances, of the member and of its workers, that take no calls.
	Unready []UnreadyUnit `json:"unready,omitempty"`
	// Operations is set by the Source. It crosses the wire as Process.Spaces.
	Operations map[string]meter.Operations `json:"-"`
}

// Certificate is how the certificates of a member are.
type Certificate struct {
	Trouble string `json:"trouble,omitempty"`
}

// GroupSample is a member's replica of a group.
type GroupSample struct {
	Group     int    `json:"group"`
	Role      string `json:"role"`
	Term      uint64 `json:"term"`
	Leader    string `json:"leader"`
	Last      uint64 `json:"last"`            // where its log ends
	State     string `json:"state,omitempty"` // what is wrong with it
	Differing []int  `json:"differing,omitempty"`
	Copying   []int  `json:"copying,omitempty"`

	Queued  int      `json:"queued,omitempty"` // commands that wait to be proposed
	Content *Content `json:"content,omitempty"`
}

// Content is what a replica holds.
type Content struct {
	Partitions map[int]int64   `json:"partitions"` // entries of each
	Spaces     map[string]Size `json:"spaces"`     // of the first MaxSpaces, those with entries
	Waiting    int             `json:"waiting"`    // takes and claims that wait for an entry

	Queues    map[string]Jobs     `json:"queues,omitempty"`
	Schedules []jobstate.Schedule `json:"schedules,omitempty"`
}

// Size is how much a space holds.
type Size struct {
	Entries int64 `json:"entries"`
	Bytes   int64 `json:"bytes"` // in memory
	// Hidden counts those of Entries that are claimed or delayed, which reads do not find.
	Hidden int64 `json:"hidden,omitempty"`
}

// SinkSample is how a member feeds a sink, under the names that its status of sinks has.
type SinkSample struct {
	Sink     string   `json:"sink"`
	State    string   `json:"state"`
	Alarm    string   `json:"alarm"`
	Alarms   []string `json:"alarms,omitempty"`
	Trouble  string   `json:"trouble,omitempty"`
	Warning  string   `json:"warning,omitempty"` // the first of the status
	Host     string   `json:"host,omitempty"`
	HostTerm uint64   `json:"host_term,omitempty"`
	Flow
}

// Flow is how far a sink is.
type Flow struct {
	BacklogChanges uint64  `json:"backlog_changes"`
	BacklogBytes   uint64  `json:"backlog_bytes"`
	LagMillis      int64   `json:"lag_ms"`
	Rate           float64 `json:"rate"` // changes a second
	DeadLetters    uint64  `json:"dead_letters"`
	Parked         uint64  `json:"parked"`
}

// Process is what a member knows of the process that it runs in.
type Process struct {
	Life    uint64        `json:"life"` // drawn at the start: counts of two lives do not compare
	Uptime  time.Duration `json:"uptime_ns"`
	Memory  Memory        `json:"memory"`
	Traffic Traffic       `json:"traffic"`
	Logged  uint64        `json:"logged"` // the number of the last line of its log
	// Spaces counts the operations that the member has served since its start. An older release has none.
	Spaces map[string]meter.Operations `json:"spaces"`
}

// Memory is that of a process, in bytes.
type Memory struct {
	Used  uint64 `json:"used"`            // taken from the system and not given back
	Live  uint64 `json:"live"`            // what the last garbage collection has left
	Limit uint64 `json:"limit,omitempty"` // of the garbage collector, or else of the machine
}

// Disk is the file system of a member's data directory.
type Disk struct {
	Dir   string `json:"dir"`
	Free  uint64 `json:"free"`  // bytes
	Total uint64 `json:"total"` // 0 if the system does not say
	// Stalled is for how long the oldest write to a log has been under way.
	Stalled time.Duration `json:"stalled_ns,omitempty"`
	// Copied is when the store was last copied, CopyEvery how often it should be; zero is never.
	Copied    time.Time     `json:"copied,omitzero"`
	CopyEvery time.Duration `json:"copy_every_ns,omitempty"`
}

// Traffic is what a member has counted since its start, over all doors.
type Traffic struct {
	Reads   uint64      `json:"reads"`
	Writes  uint64      `json:"writes"`
	Failed  uint64      `json:"failed"`  // by the grid's fault, without effect
	Unknown uint64      `json:"unknown"` // with an unknown outcome
	Latency meter.Times `json:"latency"` // of operations by key that do not wait
	Commits meter.Times `json:"commits"`
	Syncs   meter.Times `json:"syncs"`
}

// add counts the requests for an operation. Those that are not about entries are left out, or
// whoever looks at the grid would see only that.
func (t *Traffic) add(op string, r meter.Reading) {
	switch op {
	case "read", "read_match", "query", "aggregate":
		t.Reads += r.Times.Count()
	case "write", "change", "change_match", "take", "take_match", "claim", "ack", "nack", "extend", "invoke":
		t.Writes += r.Times.Count()
	case "transaction": // its parts are counted; it may fail as a whole
	default:
		return
	}
	if op == "read" || op == "write" || op == "change" || op == "invoke" {
		t.Latency = t.Latency.Plus(r.Times)
	}
	t.Failed += r.Results[meter.Unavailable] + r.Results[meter.Full] + r.Results[meter.Internal]
	t.Unknown += r.Results[meter.Indeterminate]
}

// group returns the member's replica of a group, nil if it has none or s is nil.
func (s *Sample) group(id int) *GroupSample {
	if s == nil {
		return nil
	}
	for i := range s.Groups {
		if s.Groups[i].Group == id {
			return &s.Groups[i]
		}
	}
	return nil
}
