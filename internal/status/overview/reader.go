package overview

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/spacegrid/spacegrid/internal/entry/rejected"
)

// The states of a reader.
const (
	ReaderStarting  = "starting"  // no member has reported it yet
	ReaderLoading   = "loading"   // it copies tables, or brings spaces up to date with altered ones
	ReaderFollowing = "following" // it applies the database's changes
	ReaderLoaded    = "loaded"    // the grid owns all its tables, and none is followed
	ReaderWaiting   = "waiting"   // it has failed, and is retried
	ReaderRemoving  = "removing"
	ReaderPaused    = "paused" // the grid has been restored, and nobody has resumed it
)

const (
	// readerRetained is how many bytes of log a database may keep for a reader without an alarm.
	readerRetained = 1 << 30
	// readerPatience is how long a reader may fail or have no host before an alarm is raised.
	readerPatience = 8 * time.Second
)

// DeadLettersCommand lists the dead letters of all readers.
const DeadLettersCommand = `query spacegrid.readers --where "kind = 'dead'" --allow-scan`

// Reader is the status of a reader. Counts begin at zero when its host changes.
type Reader struct {
	Name string `json:"name"`
	Kind string `json:"kind,omitempty"`
	// State is starting, loading, following, loaded, waiting, removing or paused.
	State string `json:"state,omitempty"`
	// Host is the member that runs the reader, and Term tells its turns apart.
	Host string `json:"host,omitempty"`
	Term uint64 `json:"term,omitempty"`
	// Trouble says why the reader is waiting.
	Trouble string `json:"trouble,omitempty"`
	// Reloaded says why the tables had to be loaded again, for an hour or until they are verified.
	Reloaded string        `json:"reloaded,omitempty"`
	Tables   []ReaderTable `json:"tables,omitempty"`
	// Warnings are conditions that do not stop the reader, such as a column that it leaves out.
	Warnings []string `json:"warnings,omitempty"`
	// Differences say where entries of a table that the grid owns are known to differ from their rows, and why.
	Differences []string `json:"differences,omitempty"`
	// Position is how far the database's log has been applied, and Head where that log ends, in bytes.
	// Head is 0 while the database does not answer.
	Position uint64 `json:"position"`
	Head     uint64 `json:"head"`
	// LagMillis is about how old the oldest change is that has not been applied. Behind says that it
	// exceeds the host's limit for the lag of a sink.
	LagMillis int64 `json:"lag_ms"`
	Behind    bool  `json:"behind,omitempty"`
	// RetainedBytes is how much log the database keeps for the reader.
	RetainedBytes int64 `json:"retained_bytes"`
	// Changes counts the changes of rows that have been followed.
	Changes uint64 `json:"changes"`
	// DeadLetters counts the rows that cannot be entries.
	DeadLetters int `json:"dead_letters"`
	// Lookups counts the members' queries for rows that were missed. LookupTrouble says why one has
	// failed within the last minute.
	Lookups       uint64 `json:"lookups"`
	LookupTrouble string `json:"lookup_trouble,omitempty"`
	// IDTrouble names a table whose reserve of ids is less than half full, and says why it cannot be filled.
	IDTrouble string `json:"id_trouble,omitempty"`
	// LastRejection has the keys and the reason of the last transaction that a shared table has rejected within 15 minutes.
	LastRejection string `json:"last_rejection,omitempty"`
	// Waits counts the transactions that have waited for the database.
	Waits []ReaderWait `json:"waits,omitempty"`

	rounds Rounds // no exported field, because package grid publishes this type
}

// Rounds counts the requests to a reader to bring back what the database has computed. A wait for the reader makes one.
type Rounds struct {
	Asked uint64 `json:"rounds_asked,omitempty"`
	Done  uint64 `json:"rounds_done,omitempty"` // the last that has been carried out
}

// RoundsOf returns those of a status, which the caller may modify.
func RoundsOf(r *Reader) *Rounds { return &r.rounds }

// ReaderReports are statuses as a member sends them to a process that waits for a reader. Their JSON has the rounds too.
type ReaderReports []Reader

type readerReport struct {
	Reader
	Rounds
}

// MarshalJSON implements [json.Marshaler].
func (all ReaderReports) MarshalJSON() ([]byte, error) {
	reports := make([]readerReport, len(all))
	for i := range all {
		reports[i] = readerReport{all[i], all[i].rounds}
	}
	return json.Marshal(reports)
}

// UnmarshalJSON implements [json.Unmarshaler].
func (all *ReaderReports) UnmarshalJSON(text []byte) error {
	var reports []readerReport
	if err := json.Unmarshal(text, &reports); err != nil {
		return err
	}
	*all = make(ReaderReports, len(reports))
	for i := range reports {
		(*all)[i] = reports[i].Reader
		(*all)[i].rounds = reports[i].Rounds
	}
	return nil
}

// ReaderTable is the status of one table of a reader.
type ReaderTable struct {
	Table  string `json:"table"`
	Space  string `json:"space"`
	Owner  string `json:"owner"`
	OnMiss bool   `json:"on_miss,omitempty"`
	// LocalReads says that transactions may read the space from a view, without validation.
	LocalReads bool `json:"local_reads,omitempty"`
	// NewRowsOnly says that the space has only the rows that the grid has inserted.
	NewRowsOnly bool `json:"new_rows_only,omitempty"`
	// Follow says of a table that the grid writes that its entries get the changes of other writers.
	Follow bool `json:"follow,omitempty"`
	Loaded bool `json:"loaded"`
	// Rejected counts the rejected transactions of a shared table that wait because it has no function, up to 1,024.
	Rejected int `json:"rejected,omitempty"`
	// Rejections counts all that this host has passed on.
	Rejections uint64 `json:"rejections,omitempty"`
	// Rows counts those that the host's last load has copied, of about Estimate.
	Rows     int64 `json:"rows"`
	Estimate int64 `json:"estimate"`
	// ReservedIDs counts the ids that the grid can give out while the database is away.
	ReservedIDs int64 `json:"reserved_ids,omitempty"`
	// Constraints lists those of a table with the setting constraints.
	Constraints []ReaderConstraint `json:"constraints,omitempty"`
	// Unguarded names those for which the database may refuse an acknowledged write, unless they are accepted.
	Unguarded []string `json:"unguarded,omitempty"`
}

// ReaderConstraint says who checks a constraint of a table.
type ReaderConstraint struct {
	Name string `json:"name"`
	// Kind is primary-key, unique, exclusion, foreign-key, check, not-null, max-length, or referenced for a foreign key of another table.
	Kind string `json:"kind"`
	// Checked says that the grid checks it before it acknowledges a write. Otherwise Reason says why only the database does.
	Checked bool   `json:"checked"`
	Reason  string `json:"reason,omitempty"`
	// Waits says of one that is not Checked that writes wait for the database, and Accepted that the settings name it instead.
	Waits    bool `json:"waits,omitempty"`
	Accepted bool `json:"accepted,omitempty"`
}

// NewReader returns the status of a reader that no member has reported on.
func NewReader(name, kind string) Reader {
	return Reader{Name: name, Kind: kind, State: ReaderStarting}
}

// Merge adds the members' reports about this reader. The host with the highest term counts.
func (r *Reader) Merge(reports []Reader) {
	for i := range reports {
		report := &reports[i]
		if report.Name != r.Name {
			continue
		}
		kind, lookups, trouble := r.Kind, r.Lookups+report.Lookups, max(r.LookupTrouble, report.LookupTrouble)
		waits := SumWaits(r.Waits, report.Waits)
		if report.Term > r.Term {
			*r = *report
		}
		r.Kind, r.Lookups, r.LookupTrouble, r.Waits = kind, lookups, trouble, waits
	}
}

// Describe returns the state, followed by the trouble if there is any.
func (r *Reader) Describe() string {
	if r.Trouble != "" {
		return r.State + " (" + r.Trouble + ")"
	}
	return r.State
}

func (v *View) sumReaders() {
	for i := range v.Readers {
		for _, m := range v.Members {
			if m.sample != nil {
				v.Readers[i].Merge(m.sample.Readers)
			}
		}
	}
}

// eachReader asks of every reader whether an alarm holds.
func eachReader(find func(*View, *Reader) Alarm) func(*View, func(Alarm)) {
	return func(v *View, raise func(Alarm)) {
		for i := range v.Readers {
			r := &v.Readers[i]
			if a := find(v, r); a.Says != "" {
				a.Where = "reader " + r.Name
				raise(a)
			}
		}
	}
}

func readerWaiting(v *View, r *Reader) Alarm {
	a := Alarm{after: readerPatience, Do: "Fix the cause; the reader is retried automatically. Then wait until it has caught up:", Command: v.command("reader wait " + shellWord(r.Name))}
	switch {
	case v.sinkFails(r) && r.State != ReaderPaused && r.Host != "":
		return Alarm{} // the sink's alarm tells of them
	case r.Trouble != "":
		a.Says = fmt.Sprintf("Reader %s is waiting: %s. Its spaces may be incomplete or out of date.", r.Name, r.Trouble)
	case r.State == ReaderPaused:
		a.Says = fmt.Sprintf("Reader %s has been paused since the grid was restored. Its spaces may be out of date.", r.Name)
		a.Do, a.Command = "Unless this grid is a drill, resume it:", v.command("reader resume "+shellWord(r.Name))
	case r.Host == "":
		a.Says = fmt.Sprintf("No member runs reader %s. Its spaces may be incomplete or out of date.", r.Name)
		a.Do = fmt.Sprintf("Start a member whose program knows readers of kind %s. Then wait until it has caught up:", r.Kind)
	case r.LookupTrouble != "":
		a.Says = fmt.Sprintf("Reader %s cannot look rows up: %s. Keys that are not in memory are unavailable.", r.Name, r.LookupTrouble)
		a.Do, a.Command = "Bring the database back. Then check the reader:", v.command("reader status "+shellWord(r.Name))
	case r.IDTrouble != "":
		a.Says = fmt.Sprintf("Reader %s is running out of ids: %s. Writes without a key fail once they are used up.", r.Name, r.IDTrouble)
		a.Do, a.Command = "Bring the database back, or fix the cause. Then check the reader:", v.command("reader status "+shellWord(r.Name))
	}
	return a
}

func readerBehind(v *View, r *Reader) Alarm {
	lag := time.Duration(r.LagMillis) * time.Millisecond
	if !r.Behind && r.RetainedBytes < readerRetained {
		return Alarm{}
	}
	return Alarm{
		Says:    fmt.Sprintf("Reader %s has a lag of %s, and the database keeps %s of log for it. That log grows until the database's disk is full.", r.Name, rough(lag), humanize.IBytes(uint64(r.RetainedBytes))),
		Do:      "Check the reader, the members' stores, and the database for long transactions. Removing the reader frees the log. To see its progress:",
		Command: v.command("reader status " + shellWord(r.Name)),
	}
}

// leftOutEffect says what the rows that cannot be entries mean for requests.
const leftOutEffect = "Their keys are not found, or have earlier values. Only the database can check the unique values of their tables and the deletes " +
	"of their parents, so such writes wait for it, or may be rejected later if their table does not wait."

func readerRefused(v *View, r *Reader) Alarm {
	switch {
	case r.DeadLetters > 0:
	case len(r.Differences) > 0 && r.Trouble == "" && !v.sinkFails(r): // otherwise another alarm has the cause
		return Alarm{
			after: readerPatience,
			Says:  fmt.Sprintf("Reader %s cannot keep its entries equal to their rows: %s.", r.Name, strings.Join(r.Differences, "; ")),
			Do:    "Fix the cause. Then check that they are equal:", Command: v.command("reader wait " + shellWord(r.Name)),
		}
	default:
		return rejectionsWaiting(v, r)
	}
	return Alarm{
		Says:    fmt.Sprintf("Reader %s has left out %s that cannot be entries. %s", r.Name, some(uint64(r.DeadLetters), "row"), leftOutEffect),
		Do:      "Correct or delete the rows in the database. To list them with the reasons:",
		Command: v.command(DeadLettersCommand),
	}
}

func rejectionsWaiting(v *View, r *Reader) Alarm {
	for _, t := range r.Tables {
		if t.Rejected > 0 {
			return Alarm{
				after:   readerPatience,
				Says:    fmt.Sprintf("Table %s has rejected at least %s that the grid had acknowledged, and no function takes them.", t.Table, some(uint64(t.Rejected), "transaction")),
				Do:      "Deploy a unit with processingunit.OnRejected for space " + t.Space + ", or settle each one and delete its job. To list them:",
				Command: v.command("query " + shellWord(rejected.Queue(t.Space).Name) + " --allow-scan"),
			}
		}
	}
	return recentRejections(v, r)
}

// recentRejections tells of transactions that were undone, and of how many their functions have yet to handle.
func recentRejections(v *View, r *Reader) Alarm {
	if r.LastRejection == "" {
		return Alarm{}
	}
	var count uint64
	var backlog int
	for _, t := range r.Tables {
		count += t.Rejections
		if at := slices.IndexFunc(v.Queues, func(q Queue) bool { return q.Name == rejected.Queue(t.Space).Name }); at >= 0 {
			backlog += v.Queues[at].Ready + v.Queues[at].Running + v.Queues[at].Waiting
		}
	}
	a := Alarm{
		Says:    fmt.Sprintf("The tables of reader %s have rejected %s that the grid had acknowledged. The last wrote %s.", r.Name, some(count, "transaction"), r.LastRejection),
		Do:      "Find out who else writes those rows. The database lists them in spacegrid.rejected_write, and the alarm ends 15 minutes after the last. To see the latest:",
		Command: v.command("events"),
	}
	if backlog > 0 {
		a.Says += fmt.Sprintf(" Their function has yet to handle %d.", backlog)
	}
	return a
}

func readerReloaded(v *View, r *Reader) Alarm {
	if r.Reloaded == "" {
		return Alarm{}
	}
	return Alarm{
		Says:    fmt.Sprintf("Reader %s had to load its tables again: %s. Watches and sinks did not see the single changes in between.", r.Name, r.Reloaded),
		Do:      "Find out why, unless a failover or a restore explains it. The alarm ends after an hour, or when tables and spaces are found equal:",
		Command: v.command("reader verify " + shellWord(r.Name)),
	}
}
