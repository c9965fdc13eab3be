package ticketsale

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"
)

// Report is the result of a sale. Its JSON is what spacegrid demo prints with -o json, so those names are released.
// OK means that one member was killed, that no sale was lost, doubled or made up, and that all stores equal the grid.
type Report struct {
	Members           int     `json:"members"`
	Seats             int     `json:"seats"`
	Buyers            int     `json:"buyers"`
	Sold              int     `json:"sold"`
	Acknowledged      int     `json:"acknowledged"`
	DoubleSold        int     `json:"double_sold"`
	AcknowledgedLost  int     `json:"acknowledged_lost"`
	Phantom           int     `json:"phantom"`
	MissingSeats      int     `json:"missing_seats"`
	Refused           int     `json:"refused"`
	Failed            int     `json:"failed"`
	Indeterminate     int     `json:"indeterminate"`
	IndeterminateSold int     `json:"indeterminate_sold"`
	Killed            int     `json:"killed"`
	GroupsLed         int     `json:"groups_led_by_killed"`
	WritePauseMS      int64   `json:"write_gap_ms"`
	StoreBacklog      uint64  `json:"pump_backlog"`
	StoreMatches      bool    `json:"store_matches"`
	StoresRead        int     `json:"stores_read"`
	StoreDifferences  int     `json:"store_differences"`
	SalesPerSecond    int     `json:"sales_per_s"`
	PresalePerSecond  int     `json:"quiet_buyers_per_s"`
	BurstPerSecond    int     `json:"burst_buyers_per_s"`
	AnswersPerSecond  int     `json:"burst_answers_per_s"`
	P50MS             float64 `json:"p50_ms"`
	P99MS             float64 `json:"p99_ms"`
	Seconds           float64 `json:"seconds"`
	Seed              uint64  `json:"seed"`
	OK                bool    `json:"ok"`

	violations []string
	firstError error // of a request
}

// WriteText writes the report as a table, for somebody who has never seen the demo.
func (r *Report) WriteText(w io.Writer) error {
	result := "passed"
	if !r.OK {
		result = "FAILED"
	}

	table := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	row := func(name string, value any, format string, args ...any) {
		fmt.Fprintf(table, "%s\t%v\t%s\n", name, value, fmt.Sprintf(format, args...))
	}

	fmt.Fprint(table, "\nTHE SALE\n")
	row("seats", r.Seats, "on %d member processes", r.Members)
	row("buyers", r.Buyers, "%d a second in the presale, then %d a second", r.PresalePerSecond, r.BurstPerSecond)
	row("sold", r.Sold, "%d a second; %d requests were for a seat that was already sold", r.SalesPerSecond, r.Refused)
	row("requests", fmt.Sprintf("%d/s", r.AnswersPerSecond), "answered in the burst, by members that share this machine with the buyers")
	row("latency", fmt.Sprintf("%.1f ms", r.P50MS), "median; p99 is %.1f ms", r.P99MS)
	row("killed", r.Killed, "leader, with SIGKILL in the middle of the sale")
	row("write pause", fmt.Sprintf("%d ms", r.WritePauseMS), "until a new leader sold its seats")
	row("unknown outcome", r.Indeterminate, "requests, of which %d turned out to be sales", r.IndeterminateSold)

	fmt.Fprint(table, "\nTHE CHECK\n")
	row("sold twice", r.DoubleSold, "seats for which two buyers have a receipt")
	row("lost sales", r.AcknowledgedLost, "receipts for a seat that the buyer does not have")
	row("phantom sales", r.Phantom, "seats whose buyer was refused or never asked")
	row("store backlog", r.StoreBacklog, "changes that have not reached the stores on disk")
	row("store differences", r.StoreDifferences, "rows that differ from the grid, in %d stores", r.StoresRead)
	row("result", result, "seed %d, %.1f s", r.Seed, r.Seconds)
	return table.Flush()
}

// WriteProblems writes a line for each of the first violations, for the first request that failed, and for a failed
// sale. It writes nothing if all went well.
func (r *Report) WriteProblems(w io.Writer) {
	for _, v := range r.violations {
		fmt.Fprintf(w, "violation: %s\n", v)
	}
	if r.firstError != nil {
		fmt.Fprintf(w, "first request without an answer: %v\n", r.firstError)
	}
	if !r.OK {
		fmt.Fprintf(w, "the demo failed, seed %d\n", r.Seed)
	}
}

// milliseconds has three decimals, because latencies are recorded in microseconds.
func milliseconds(d time.Duration) float64 {
	return float64(d.Round(time.Microsecond)) / float64(time.Millisecond)
}
