//go:build proof

package drills

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/status/monitoring"
)

// Each alert fires in time and not before, every panel has data, and a real Prometheus alerts when
// a majority is killed.
func TestAlerts(t *testing.T) {
	all := figures(t)
	s, _ := stock(t)
	s.trickle()
	s.run(createCarts)
	backup := "file://" + t.TempDir()
	s.run("spacegrid backup add dr --interval 1s --site east --to " + backup + " && spacegrid backup now dr")
	s.beside("standby", s.Binary(), "serve", "--dir", t.TempDir(), "--site", "west", "--standby-of", backup, "--resp", "-", "--http", "-")
	p := s.prometheus("1s", s.queueVisitors())
	s.write("tests.yml", monitoring.RuleTests(s.published("alerts.yml")))
	t.Log(s.run("promtool check rules " + s.published("alerts.yml") + "; promtool test rules tests.yml"))
	metrics, err := s.send(http.MethodGet, s.url(0, "/metrics"), "")
	s.must(err)
	s.write("metrics", metrics)
	s.run("promtool check metrics <metrics")
	all["alerts"] = len(monitoring.Alerting())

	var dashboard struct {
		Panels []struct {
			Targets []struct {
				Expr string `json:"expr"`
			} `json:"targets"`
		} `json:"panels"`
	}
	s.must(json.Unmarshal([]byte(s.run("cat "+s.published("dashboard.json"))), &dashboard))
	panels := 0
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			p.awaitData(30*time.Second, strings.NewReplacer("$job", "spacegrid", "$__rate_interval", "1m").Replace(target.Expr))
			panels++
		}
	}
	if all["panels_with_data"] = panels; panels != len(monitoring.Signals()) {
		t.Errorf("%d panels", panels)
	}
	s.Kill(s.Member(1), s.Member(2))
	all["fired_after_kill_s"] = int(p.awaitData(90*time.Second, `ALERTS{alertname="SpacegridNoLeader",alertstate="firing"}`).Seconds())
}

// published returns the path of a file that users take.
func (s *stage) published(name string) string {
	path, err := filepath.Abs("../../../../docs/monitoring/" + name)
	s.must(err)
	return path
}

func (s *stage) write(name string, content []byte) string {
	path := filepath.Join(s.Folder(), name)
	s.must(os.WriteFile(path, content, 0o600))
	return path
}

// scraper is a Prometheus that has the alert rules and scrapes all members, and some workers.
type scraper struct {
	*stage
	addr string
}

func (s *stage) prometheus(every string, workers ...string) scraper {
	var targets []string
	for _, addr := range workers {
		targets = append(targets, `"`+addr+`"`)
	}
	for _, m := range s.All() {
		targets = append(targets, `"`+m.Flag("--http")+`"`)
	}
	config := s.write("prometheus.yml", fmt.Appendf(nil, `{global: {scrape_interval: %s, evaluation_interval: %[1]s}, rule_files: [%q],
  scrape_configs: [{job_name: spacegrid, static_configs: [{targets: [%s]}]}]}`, every, s.published("alerts.yml"), strings.Join(targets, ",")))
	p := scraper{s, s.free(1)[0]}
	s.beside("prometheus", programtest.Find(s.t, "prometheus"), "--config.file", config, "--web.listen-address", p.addr, "--storage.tsdb.path", filepath.Join(s.Folder(), "series"))
	p.awaitData(time.Minute, "spacegrid_alarm")
	return p
}

type series struct {
	Metric map[string]string `json:"metric"`
	Value  [2]any            `json:"value"`
}

func (p scraper) query(expr string) ([]series, error) {
	var answer struct {
		Data struct {
			Result []series `json:"result"`
		} `json:"data"`
	}
	err := p.get("http://"+p.addr+"/api/v1/query?query="+url.QueryEscape(expr), &answer)
	return answer.Data.Result, err
}

// awaitData waits until an expression gives a number.
func (p scraper) awaitData(within time.Duration, expr string) time.Duration {
	return p.await(within, func() error {
		found, err := p.query(expr)
		if err == nil && !slices.ContainsFunc(found, func(s series) bool { return s.Value[1] != "NaN" }) {
			err = fmt.Errorf("no data for %s", expr)
		}
		return err
	})
}
