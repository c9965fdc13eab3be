//go:build proof

package ticketsale

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

// The report's JSON has the released names, in their order.
func TestReportKeepsItsJSONNames(t *testing.T) {
	const released = "members seats buyers sold acknowledged double_sold acknowledged_lost phantom missing_seats refused failed " +
		"indeterminate indeterminate_sold killed groups_led_by_killed write_gap_ms pump_backlog store_matches stores_read " +
		"store_differences sales_per_s quiet_buyers_per_s burst_buyers_per_s burst_answers_per_s p50_ms p99_ms seconds seed ok"
	text, err := json.Marshal(&Report{})
	if err != nil {
		t.Fatal(err)
	}

	var names []string
	for _, match := range regexp.MustCompile(`"(\w+)":`).FindAllSubmatch(text, -1) {
		names = append(names, string(match[1]))
	}
	if got := strings.Join(names, " "); got != released {
		t.Errorf("the names are\n%s\nwant\n%s", got, released)
	}
}

// The text of a failed sale says so, and gives its violations and the seed that repeats it.
func TestReportOfAFailedSale(t *testing.T) {
	r := Report{DoubleSold: 1, Seed: 7, violations: []string{"seat a was sold twice"}}
	var text strings.Builder
	if err := r.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	r.WriteProblems(&text)

	for _, line := range []string{`sold twice +1 `, `result +FAILED `, `violation: seat a was sold twice$`, `the demo failed, seed 7$`} {
		if !regexp.MustCompile(`(?m)^` + line).MatchString(text.String()) {
			t.Errorf("no line matches %q in\n%s", line, &text)
		}
	}
}
