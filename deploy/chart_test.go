// Package deploy_test checks the Helm chart without a cluster. The tests that need helm run in
// make chart, and skip elsewhere.
package deploy_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/sys/version"
	"github.com/spacegrid/spacegrid/processingunit"
)

var (
	helm   = flag.String("helm", "", "the helm program")
	update = flag.Bool("update", false, "write spacegrid.yaml")
)

const plainHeader = `# Spacegrid for kubectl and kustomize: docs/kubernetes.md. It needs the namespace spacegrid, and in
# it the Secrets spacegrid-certs and spacegrid-users.
# Rendered from the chart by: make chart-update
`

// everything turns on each optional part of the chart.
var everything = []string{"--values", "testdata/everything.yaml"}

// standby makes the release a standby site.
var standby = []string{"--set", "site.name=west,site.standbyOf=s3://bucket/shop,site.maxLag=30s,backup.to=s3://bucket/shop,certs.existingSecret=c,users.existingSecret=u"}

func TestMain(m *testing.M) {
	if flag.Parse(); *helm != "" {
		os.Exit(binarytest.Share(m.Run))
	}
	m.Run()
}

// objects holds rendered documents by KIND/NAME.
type objects map[string]any

// at follows map keys and list indexes. It returns nil if there is no such path.
func (o objects) at(object, path string) any {
	v := o[object]
	for step := range strings.FieldsSeq(path) {
		switch parent := v.(type) {
		case map[string]any:
			v = parent[step]
		case []any:
			i, err := strconv.Atoi(step)
			if err != nil || i >= len(parent) {
				return nil
			}
			v = parent[i]
		default:
			return nil
		}
	}
	return v
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, program string, args ...string) ([]byte, error) {
	if program == "" {
		t.Skip("run by make chart")
	}
	var stderr bytes.Buffer
	c := exec.CommandContext(t.Context(), program, args...)
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		err = errors.Join(err, errors.New(string(out)+stderr.String()))
	}
	return out, err
}

func template(t *testing.T, flags ...string) ([]byte, error) {
	return run(t, *helm, append([]string{"template", "spacegrid", "chart", "--namespace", "spacegrid", "--kube-version", "1.34.0"}, flags...)...)
}

func parse(t *testing.T, text []byte) objects {
	all := objects{}
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document map[string]any
		err := d.Decode(&document)
		if errors.Is(err, io.EOF) {
			return all
		}
		must(t, err)
		if metadata, ok := document["metadata"].(map[string]any); ok {
			all[document["kind"].(string)+"/"+metadata["name"].(string)] = document
		}
	}
}

func render(t *testing.T, flags ...string) objects {
	text, err := template(t, flags...)
	must(t, err)
	return parse(t, text)
}

// The chart has the version of the program, which is the tag of its image.
func TestChartHasTheProgramsVersion(t *testing.T) {
	text, err := os.ReadFile("chart/Chart.yaml")
	must(t, err)
	for _, key := range []string{"version", "appVersion"} {
		if line := "\n" + key + ": " + version.Program + "\n"; !strings.Contains(string(text), line) {
			t.Errorf("chart/Chart.yaml lacks the line %q: change it, and run make chart-update", line)
		}
	}
}

// Helm finds nothing wrong, and the program accepts the configuration file.
func TestChartPassesTheChecks(t *testing.T) {
	for _, flags := range [][]string{nil, everything, standby} {
		_, err := run(t, *helm, append([]string{"lint", "--strict", "chart"}, flags...)...)
		must(t, err)
		file := filepath.Join(t.TempDir(), "spacegrid.yaml")
		must(t, os.WriteFile(file, []byte(render(t, flags...).at("ConfigMap/spacegrid", "data spacegrid.yaml").(string)), 0o644))
		_, err = run(t, binarytest.Path(t), "config", "check", file, "--name=spacegrid-0", "--advertise=127.0.0.1")
		must(t, err)
	}
	_, err := run(t, binarytest.Path(t), "config", "check", "linux/spacegrid.yaml")
	must(t, err)
}

// The plain file is what the chart renders, and has no Secret.
func TestPlainFileIsCurrent(t *testing.T) {
	text, err := template(t, "--set", "scaleHook.enabled=false,certs.existingSecret=spacegrid-certs,users.existingSecret=spacegrid-users")
	must(t, err)
	if *update {
		must(t, os.WriteFile("spacegrid.yaml", append([]byte(plainHeader), text...), 0o644))
	}
	committed, err := os.ReadFile("spacegrid.yaml")
	must(t, err)
	// Versions of helm differ in white space and order.
	if !reflect.DeepEqual(parse(t, committed), parse(t, text)) {
		t.Error("spacegrid.yaml is out of date: make chart-update")
	}
	if bytes.Contains(text, []byte("kind: Secret")) {
		t.Error("spacegrid.yaml would have a Secret")
	}
}

// Values reach the objects that they are for.
func TestValuesReachTheObjects(t *testing.T) {
	const members, pod = "StatefulSet/spacegrid", "spec template spec "
	o := render(t, everything...)
	for _, c := range []struct{ object, path, want string }{
		{"ConfigMap/spacegrid", "data spacegrid.yaml", "- spacegrid.spacegrid.svc.cluster.local\n- grid.shop.example\n"},
		{"ConfigMap/spacegrid", "data spacegrid.yaml", "expect: 5\n"},
		{"ConfigMap/spacegrid", "data spacegrid.yaml", "alarm-backlog: 1000000000\n"},
		{"ConfigMap/spacegrid", "data grid.yaml", "- run:shop\n"},
		{"ConfigMap/spacegrid", "data grid.yaml", "- own:orders*\n"},
		{"Job/spacegrid-scale", pod + "containers 0 args 2", "5"},
		{members, pod + "containers 0 command 0", "shop"},
		{members, pod + "containers 0 volumeMounts 0 name", "data"},
		{members, pod + "containers 0 volumeMounts 6 name", "copies"},
		{members, pod + "containers 1 name", "sidecar"},
		{members, pod + "volumes 5 name", "copies"},
		{members, pod + "nodeSelector pool", "memory"},
		{"NetworkPolicy/spacegrid", "spec ingress 1 from 0 namespaceSelector matchLabels team", "shop"},
		{"PodMonitor/spacegrid", "spec podMetricsEndpoints 0 tlsConfig ca secret key", "tls.crt"},
		{"PodMonitor/spacegrid", "spec podMetricsEndpoints 0 relabelings 0 replacement", "spacegrid/spacegrid/spacegrid"},
		{"PrometheusRule/spacegrid", "spec groups 0 rules 0 expr", `{job="spacegrid/spacegrid/spacegrid",`},
		{"ScaledObject/spacegrid-workers", "spec triggers 0 metadata query", `{job="spacegrid/spacegrid/spacegrid"}`},
	} {
		if got, _ := o.at(c.object, c.path).(string); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s is %q, without %q", c.object, c.path, got, c.want)
		}
	}
	if replicas := o.at("Deployment/spacegrid-workers", "spec replicas"); replicas != nil {
		t.Errorf("an upgrade would reset KEDA's workers to %v", replicas)
	}
}

// Workers serve the routes behind a Service of their own, which can keep the addresses of visitors.
func TestWorkersServeTheRoutes(t *testing.T) {
	const workers = "Service/spacegrid-workers"
	o := render(t, "--set", "program={shop},appPort=8080,workers.units={shop},workers.service.type=LoadBalancer,"+
		"workers.service.externalTrafficPolicy=Local,service.externalTrafficPolicy=Local")
	got := fmt.Sprintln(o.at(workers, "spec selector app.kubernetes.io/component"), o.at(workers, "spec ports 0 port"),
		o.at(workers, "spec externalTrafficPolicy"), o.at("Service/spacegrid", "spec externalTrafficPolicy"))
	if want := "worker 8080 Local <nil>\n"; got != want {
		t.Errorf("the Services have %q, want %q", got, want)
	}
	if args := fmt.Sprint(o.at("Deployment/spacegrid-workers", "spec template spec containers 0 args")); !strings.Contains(args, "--app=:8080") {
		t.Errorf("the workers have the arguments %s", args)
	}
}

// A standby's members follow the repository, and continue its backup under their own name once they are promoted. They are ready
// meanwhile, so that rolling updates go on.
func TestAStandbySite(t *testing.T) {
	o := render(t, standby...)
	for _, c := range []struct{ object, path, want string }{
		{"ConfigMap/spacegrid", "data spacegrid.yaml", "site: west\nstandby-of: s3://bucket/shop\n"},
		{"ConfigMap/spacegrid", "data grid.yaml", "interval: 1s\n    keep: 14d\n    max-lag: 30s\n    site: west\n"},
		{"StatefulSet/spacegrid", "spec template spec containers 0 readinessProbe httpGet path", "/readyz"},
		{"Job/spacegrid-scale", "spec template spec containers 0 args 7", "--unless-standby=https://spacegrid.spacegrid.svc:7380/primaryz"},
	} {
		if got, _ := o.at(c.object, c.path).(string); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s is %q, without %q", c.object, c.path, got, c.want)
		}
	}
}

// With workers.rules, the workers' user has exactly those. Without them it owns only those system spaces that units use.
func TestRulesOfWorkers(t *testing.T) {
	const (
		system = "own:spacegrid.locks own:spacegrid.rates own:spacegrid.tasks own:spacegrid.changes-dead own:spacegrid.rooms own:spacegrid.tickets.* "
		unit   = " call:shop run:shop own:shop.* read:spacegrid.tables:shop/state* write:spacegrid.tables:shop/worker/*"
	)
	for values, want := range map[string]string{
		"workers.rules={run:shop,write:spacegrid.locks:shop/*}": "run:shop write:spacegrid.locks:shop/*",
		"workers.rules=null":      system + "own:*" + unit,
		"workers.spaces={orders}": system + "own:orders" + unit,
	} {
		if got := strings.Join(workerRules(t, values), " "); got != want {
			t.Errorf("%s: %q", values, got)
		}
	}
}

// Without workers.rules, the workers have every right that a unit's declarations need, if workers.spaces names its spaces.
func TestDefaultRulesCoverEveryDeclaration(t *testing.T) {
	type order struct {
		ID string `grid:"id,key"`
	}
	u := processingunit.New("shop")
	orders := processingunit.Table[order](u, "orders", processingunit.GridOwns)
	processingunit.Timer(u, processingunit.Method[order, order]{Unit: "shop", Name: "expire"})
	processingunit.Lock(u, "stock", grid.LockOptions{})
	processingunit.RateLimit(u, "buyers", grid.Rate{Count: 1, Per: time.Second})
	processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{PerMinute: 1})
	processingunit.Every(u, "report", "@every 1h", func(context.Context, *processingunit.Job[processingunit.Tick]) error { return nil }, processingunit.WorkOptions{})
	processingunit.Watch(u, "mail", orders, func(context.Context, processingunit.Change[order]) error { return nil }, processingunit.WorkOptions{})
	texts, err := u.WorkerRules()
	needed, errNeeded := access.ParseRules(texts...)
	granted, errGranted := access.ParseRules(workerRules(t, "workers.spaces={orders}")...)
	if err := errors.Join(err, errNeeded, errGranted); err != nil {
		t.Fatal(err)
	}
	for _, r := range needed {
		if !granted.Allow(access.Need{Right: r.Right, Name: r.Name, Key: []byte(r.Prefix)}) {
			t.Errorf("the workers lack %s", r)
		}
	}
}

// workerRules returns the rules that the chart gives the workers of the unit shop.
func workerRules(t *testing.T, values string) []string {
	t.Helper()
	var file struct {
		Users map[string]struct{ Rules []string }
	}
	text, _ := render(t, "--set", "program={shop},workers.units={shop},"+values).at("ConfigMap/spacegrid", "data grid.yaml").(string)
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		t.Fatal(err)
	}
	return file.Users["worker"].Rules
}

// Values that cannot work are refused by name.
func TestWrongValuesAreRefused(t *testing.T) {
	for values, name := range map[string]string{
		"replica=5": "replica", "replicas=0": "replicas", "storage.size=10": "size", "podPatch.nodeSelector.pool=a": "nodeSelector",
		"config.after_leave=exit": "config.after-leave is set by the chart", "workers.units={shop}": "set program",
		"program={shop},workers.units={shop},workers.rules={own:orders}": "lacks run:shop",
		"site.standbyOf=s3://b": "needs site.name", "site.name=east": "needs backup.to", "config.site=east": "config.site is set by the chart",
		"site.name=west,site.standbyOf=s3://b,backup.to=s3://b": "needs the primary's authority",
	} {
		if _, err := template(t, "--set", values); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", values, err)
		}
	}
}
