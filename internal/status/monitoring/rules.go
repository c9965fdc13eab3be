package monitoring

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// advice is that of every alert: the member knows more than a metric can say.
const advice = "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."

// Alerting returns the signals that have an alert: one for each kind of alarm, then those of the table.
func Alerting() (all []Signal) {
	for _, k := range overview.Kinds() {
		words := []string{"Spacegrid"}
		for word := range strings.SplitSeq(k.Name, "-") {
			words = append(words, strings.ToUpper(word[:1]), word[1:])
		}
		series := fmt.Sprintf("spacegrid_alarm{JOB,name=%q}", k.Name)
		steps := int(k.For/time.Minute) + 1
		all = append(all, Signal{Query: "max by (job) (" + series + ")", Alert: &Alert{
			Name: strings.Join(words, ""), When: "== 1", For: k.For, Grave: k.Grave, Says: k.Means,
			Well: Series{series: fmt.Sprint("0+0x", steps)}, Ill: Series{series: fmt.Sprint("1+0x", steps)},
		}})
	}
	for _, s := range Signals() {
		if s.Alert != nil {
			all = append(all, s)
		}
	}
	return all
}

// expand fills in the matcher of the members and the range of rates.
func expand(query, job, window string) string {
	return strings.NewReplacer("JOB", job, "WINDOW", window).Replace(query)
}

func (a *Alert) severity() string {
	if a.Grave {
		return "critical"
	}
	return "warning"
}

// span writes whole minutes as Prometheus does.
func span(d time.Duration) string {
	if d%time.Hour == 0 {
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return fmt.Sprintf("%dm", d/time.Minute)
}

// Rules returns the rule file, in YAML.
func Rules() []byte {
	b := []byte(`# Alerts for Spacegrid. Scrape each cluster as a separate job whose name starts with "spacegrid".
# Written by: go test ./internal/status/monitoring -update
groups:
  - name: spacegrid
    rules:
`)
	for _, s := range Alerting() {
		a := s.Alert
		b = fmt.Appendf(b, `      - alert: %s
        expr: %s %s
        for: %s
        labels: {severity: %s}
        annotations:
          summary: %q
          description: %q
`, a.Name, expand(s.Query, `job=~"spacegrid.*"`, "5m"), a.When, span(a.For), a.severity(), a.Says, advice)
	}
	return b
}

// RuleTests returns tests of the rule file at a path, for promtool: each alert fires when its time
// has come, not a minute before, and not for series that are just well.
func RuleTests(rules string) []byte {
	var tests []object
	for _, s := range Alerting() {
		a := s.Alert
		labels := map[string]string{"job": "spacegrid", "severity": a.severity()}
		maps.Copy(labels, a.Labels)
		at := func(d time.Duration, alerts ...object) object {
			return object{"alertname": a.Name, "eval_time": span(a.From + a.For + d), "exp_alerts": alerts}
		}
		fires := object{"exp_labels": labels, "exp_annotations": object{"summary": a.Says, "description": advice}}
		tests = append(tests, ruleTest(a.Well, at(0)), ruleTest(a.Ill, at(-time.Minute), at(0, fires)))
	}
	return encode(object{"rule_files": []string{rules}, "evaluation_interval": "1m", "tests": tests})
}

func ruleTest(series Series, checks ...object) object {
	var input []object
	for name, values := range series {
		input = append(input, object{"series": expand(name, `job="spacegrid"`, ""), "values": values})
	}
	return object{"interval": "1m", "input_series": input, "alert_rule_test": checks}
}
