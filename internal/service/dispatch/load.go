package dispatch

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// gatherTimeout is how long a member waits for the answers of the others.
const gatherTimeout = time.Second

// Loads is the load of all units, as the members have reported it.
type Loads struct {
	Units   map[string]Load `json:"units"`
	Members []Member        `json:"members"` // those that have answered, by name
	Missing []string        `json:"missing"` // the others
}

// Load is the load of one unit, summed over the grid.
type Load struct {
	Rates
	CPU       float64    `json:"cpu"`
	Jobs      int        `json:"jobs"`      // due or claimed
	JobRate   float64    `json:"job_rate"`  // completed per second
	Instances []Instance `json:"instances"` // members first, then by name
	// RoomRate sums that of the instances.
	RoomRate float64 `json:"room_rate,omitempty"`
	// MethodLimit is empty unless the unit's methods may run on workers, and more of those would not help.
	MethodLimit MethodLimit `json:"method_limit,omitempty"`
	// Blocked is the part of Running that waits for methods which more workers would not speed up.
	Blocked float64 `json:"blocked,omitempty"`
	// Functions sums those of the instances, by kind and name.
	Functions []Function `json:"functions,omitempty"`
}

// Rates describe the calls of services and routes, and the runs of methods that a worker could take, as means over the last three seconds.
type Rates struct {
	Running   float64 `json:"running"`
	Waiting   float64 `json:"waiting"`
	Rejected  float64 `json:"rejected"`  // per second: the queue was full, or they waited too long
	Completed float64 `json:"completed"` // per second, with any outcome
}

func (r *Rates) add(o Rates) {
	*r = Rates{r.Running + o.Running, r.Waiting + o.Waiting, r.Rejected + o.Rejected, r.Completed + o.Completed}
}

// Duration returns the mean duration of a call by Little's law, or 0 if none has completed.
func (r Rates) Duration() time.Duration {
	if r.Completed == 0 {
		return 0
	}
	return time.Duration(r.Running / r.Completed * float64(time.Second))
}

// State says whether an instance takes calls.
type State string

// The states of an instance.
const (
	Ready    State = "ready"
	Unready  State = "unready" // a view is stale, or the application's check fails
	Stopping State = "stopping"
	Silent   State = "silent" // a worker that its member does not hear from
)

// Instance is one process that has a unit. A worker's figures are at most half a second old.
type Instance struct {
	Name       string        `json:"name"`
	Worker     bool          `json:"worker"`
	Member     string        `json:"member"`             // itself, or the one that it is attached to
	Version    string        `json:"version,omitempty"`  // the application's own
	Revision   string        `json:"revision,omitempty"` // given by whatever started the process
	Program    string        `json:"program,omitempty"`  // a hash of its executable, if it has no Revision
	Host       string        `json:"host"`
	PID        int           `json:"pid"`
	State      State         `json:"state"`
	Why        string        `json:"why,omitempty"`        // it is not ready
	ReadySince time.Time     `json:"ready_since,omitzero"` // when it first was, by its own clock
	Runs       int           `json:"runs"`
	Streams    int           `json:"streams"` // open now
	Grace      time.Duration `json:"grace_ns"`
	Rates
	CPU       float64  `json:"cpu"`      // the process's use as a share of its processors
	ViewAge   float64  `json:"view_age"` // of its oldest view, in seconds
	JobRate   float64  `json:"job_rate"`
	JobSpaces []string `json:"job_spaces,omitempty"`
	// RoomRate is Totals.RoomAnswers per second.
	RoomRate float64 `json:"room_rate,omitempty"`
	// Calling is the part of Running that waits for methods: Totals.MethodWait per second.
	Calling float64 `json:"calling,omitempty"`
	// MethodRates is nil unless the instance is a member, and the unit's methods may run on workers.
	MethodRates *MethodRates `json:"method_rates,omitempty"`
	Totals
	// Functions is empty in a Load, which has their sum.
	Functions []Function `json:"functions,omitempty"`
}

// Totals count what a unit's code has done since its process started.
type Totals struct {
	Claimed int    `json:"claimed"` // jobs that are running now
	Calls   Counts `json:"calls"`   // of services and routes
	Jobs    Counts `json:"jobs"`
	Methods Counts `json:"methods"`
	// RoomAnswers are the requests that waiting rooms have answered in place of their routes.
	RoomAnswers uint64 `json:"room_answers,omitempty"`
	// MethodWait is how long services and routes have waited for calls of methods.
	MethodWait time.Duration `json:"-"`
}

// Counts are runs by outcome. Each run is in one of them.
type Counts struct {
	Completed uint64 `json:"completed"`
	Refused   uint64 `json:"refused"` // on purpose; for a route, with a status of 4xx
	Failed    uint64 `json:"failed"`  // with any other error, or a status of 5xx
	Panicked  uint64 `json:"panicked"`
	TimedOut  uint64 `json:"timed_out"`
}

// Member is the load of a member's process.
type Member struct {
	Name    string  `json:"name"`
	CPU     float64 `json:"cpu"`    // share of its processors, over five minutes once it has been asked for so long
	Memory  float64 `json:"memory"` // live heap as a share of its limit
	Workers int     `json:"workers"`
}

// memberReport is one member's part of the load.
type memberReport struct {
	Member Member          `json:"member"`
	Units  map[string]Load `json:"units"`
	Due    map[string]int  `json:"due"` // jobs, by space
}

// Loads returns the load of all units. It fails as unavailable unless most members answer, because a sum
// that is too low would stop instances. In a secured grid it takes the right to monitor.
func (d *Dispatcher) Loads(ctx context.Context) (all Loads, err error) {
	b, err := d.request(ctx, d.gatherLoads, func(ctx context.Context) Reply { return d.askToRead(ctx, []byte{kindLoads}) })
	if err != nil {
		return all, err
	}
	if err := json.Unmarshal(b, &all); err != nil {
		return all, fmt.Errorf("grid: the load of the units is damaged: %w", err)
	}
	return all, nil
}

// HasUnits reports whether this process or one of its workers has a unit.
func (d *Dispatcher) HasUnits() bool {
	if len(d.Hosted()) > 0 {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.workers) > 0
}

func (d *Dispatcher) gatherLoads(ctx context.Context) Reply {
	if err := access.From(ctx).Check(access.Need{Right: access.Monitor, For: "load of units"}); err != nil {
		return replyOf(err)
	}
	replies := d.askAll(ctx, []byte{kindReport})
	var reports []memberReport
	missing := []string{}
	for _, member := range slices.Sorted(maps.Keys(replies)) {
		var report memberReport
		if r := replies[member]; r.Status == OK && json.Unmarshal(r.Body, &report) == nil {
			reports = append(reports, report)
		} else {
			missing = append(missing, member)
		}
	}
	if len(reports) <= len(missing) {
		return failure(Unavailable, "the load is unknown, because too many members did not answer: %s", strings.Join(missing, ", "))
	}
	all := sum(reports)
	all.Missing = missing
	return replyJSON(all)
}

// askAll sends a request to all members concurrently, this one included, and returns their replies by name.
func (d *Dispatcher) askAll(ctx context.Context, request []byte) map[string]Reply {
	ctx, cancel := context.WithTimeout(access.With(ctx, nil), gatherTimeout)
	defer cancel()
	replies := map[string]Reply{}
	var mu sync.Mutex // guards replies
	var wg sync.WaitGroup
	for _, m := range d.cfg.Members() {
		wg.Go(func() {
			var r Reply
			if m.Name == d.cfg.Self.Name() {
				r = d.answer(ctx, request, nil, nil)
			} else {
				r = d.ask(ctx, m.Addr, request)
			}
			mu.Lock()
			defer mu.Unlock()
			replies[m.Name] = r
		})
	}
	wg.Wait()
	return replies
}

func (d *Dispatcher) report() memberReport {
	self := d.cfg.Self
	r := memberReport{Member: Member{Name: self.Name(), Memory: self.Memory()}, Units: map[string]Load{}, Due: self.Due()}
	d.mu.Lock()
	defer d.mu.Unlock()
	r.Member.Workers, r.Member.CPU = d.workerCount(), min(d.cpuLong.rate(d.now(), cpuTotal(), longWindow), 1)
	for name, u := range d.units {
		load := Load{Rates: u.meter.rates(d.now())}
		if u.hosted != nil {
			load.Instances = append(load.Instances, u.hosted.instance())
		}
		for l := range d.workers {
			if in, ok := l.samples[name]; ok {
				load.add(in.Rates)
				load.Instances = append(load.Instances, in)
			}
		}
		if len(load.Instances) > 0 || load.Rates != (Rates{}) {
			r.Units[name] = load
		}
	}
	return r
}

// sum adds up the reports of members.
func sum(reports []memberReport) Loads {
	all, due := Loads{Units: map[string]Load{}}, map[string]int{}
	for _, r := range reports {
		all.Members = append(all.Members, r.Member)
		for space, n := range r.Due {
			due[space] += n
		}
		for name, part := range r.Units {
			load := all.Units[name]
			load.add(part.Rates)
			for _, in := range part.Instances {
				// Two members may both report a worker that is moving between them.
				if in.Member = r.Member.Name; !slices.ContainsFunc(load.Instances, in.same) {
					load.Instances = append(load.Instances, in)
				}
			}
			all.Units[name] = load
		}
	}
	for name, load := range all.Units {
		load.Functions, load.MethodLimit = takeFunctions(load.Instances), methodLimit(load.Instances)
		load.Blocked = blockedCalls(load.MethodLimit, load.Instances)
		var spaces []string
		for _, in := range load.Instances {
			load.CPU, load.Jobs, load.JobRate = load.CPU+in.scalableCPU(), load.Jobs+in.Claimed, load.JobRate+in.JobRate
			load.RoomRate, spaces = load.RoomRate+in.RoomRate, append(spaces, in.JobSpaces...)
		}
		slices.Sort(spaces)
		for _, space := range slices.Compact(spaces) {
			load.Jobs += due[space]
		}
		slices.SortFunc(load.Instances, func(a, b Instance) int { return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.Name, b.Name)) })
		all.Units[name] = load
	}
	return all
}

func (in *Instance) same(o Instance) bool {
	return in.Name == o.Name && in.Worker == o.Worker && in.Host == o.Host && in.PID == o.PID
}

func (in *Instance) rank() int {
	if in.Worker {
		return 1
	}
	return 0
}
