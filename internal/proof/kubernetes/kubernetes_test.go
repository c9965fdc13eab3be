//go:build proof

package kubernetes

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/sys/version"
)

var (
	parts = flag.String("kubernetes.parts", "", "the parts to run, separated by commas (default all)")
	from  = flag.String("kubernetes.from", "", "the git revision of the chart to upgrade from (default: this chart with a lower version)")
)

// events happen to one release of three members, in this order.
var events = []struct {
	name string
	run  func(*testing.T, *release)
}{{"rolling", rollingUpgrade}, {"deleted", deleteAllPods}, {"killed", killContainer}, {"emptied", replaceVolume}, {"scale", scaleUpAndDown}}

// scenarios have a release each.
var scenarios = []struct {
	name string
	run  func(*testing.T)
}{
	{"manual", followManual}, {"plain", applyPlainFile}, {"previous", upgradeFromPrevious},
	{"workers", runWorkers}, {"backup", backUpAndRestore}, {"recover", reinstallAndRecover},
}

// Nothing that Kubernetes ordinarily does needs an operator: after each event the grid has all of
// its members and every acknowledged write, no container has restarted by itself, and no log has a secret.
func TestKubernetes(t *testing.T) {
	if os.Getenv("SPACEGRID_TEST_CLUSTER") == "" {
		t.Skip("run by make kubernetes")
	}
	var names []string
	for _, e := range events {
		names = append(names, e.name)
	}
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	selected := names
	if *parts != "" {
		selected = strings.Split(*parts, ",")
	}
	for _, name := range selected {
		if !slices.Contains(names, name) {
			t.Fatalf("there is no part %q: choose from %s", name, strings.Join(names, ","))
		}
	}
	must(t, os.RemoveAll(savedLogs))
	(&release{}).run(t, fmt.Sprintf(`for image in bin/{dist/spacegrid,shop}-%s-$(dpkg --print-architecture).image.tar; do ctr images import $image; done`, version.Program))

	if slices.ContainsFunc(names[:len(events)], func(name string) bool { return slices.Contains(selected, name) }) {
		t.Run("events", func(t *testing.T) { runEvents(t, selected) })
	}
	for _, s := range scenarios {
		if slices.Contains(selected, s.name) {
			t.Run(s.name, s.run)
		}
	}
}

func runEvents(t *testing.T, selected []string) {
	r := newRelease(t, "events")
	r.install(t, chart, "")
	r.run(t, `[ "$(spacegrid members | grep -c zone-a)" = 3 ]`)
	load := startLoad(t, r)
	for _, e := range events {
		if slices.Contains(selected, e.name) && !t.Run(e.name, func(t *testing.T) {
			e.run(t, r)
			r.expectMembers(t, 3)
			load.check(t)
		}) {
			return
		}
	}
}

// A change of the configuration replaces every pod. A change of the apply file replaces none.
func rollingUpgrade(t *testing.T, r *release) {
	before := r.podIDs(t)
	r.upgrade(t, "--set config.log-format=json")
	after := r.podIDs(t)
	if slices.ContainsFunc(after, func(id string) bool { return slices.Contains(before, id) }) {
		t.Error("a pod kept the old configuration")
	}
	r.upgrade(t, "--set apply.spaces.orders.key=id")
	r.await(t, "spacegrid space describe orders")
	if !slices.Equal(r.podIDs(t), after) {
		t.Error("a new space replaced a pod")
	}
}

func deleteAllPods(t *testing.T, r *release) {
	r.run(t, "kubectl delete pods -l app.kubernetes.io/component=member")
}

func killContainer(t *testing.T, r *release) {
	r.logs.killed = r.podIDs(t)[1]
	r.run(t, `id=$(kubectl get pod spacegrid-1 -o jsonpath='{.status.containerStatuses[0].containerID}')
		ctr tasks kill --signal SIGKILL "${id#*//}"
		kubectl wait pod/spacegrid-1 --for jsonpath='{.status.containerStatuses[0].restartCount}'=1 --timeout 5m`)
}

func replaceVolume(t *testing.T, r *release) {
	const volume = "kubectl get pvc data-spacegrid-2 -o jsonpath={.spec.volumeName}"
	before := r.run(t, volume)
	r.run(t, "kubectl delete pvc/data-spacegrid-2 pod/spacegrid-2")
	r.expectMembers(t, 3)
	if r.run(t, volume) == before {
		t.Error("the member has its old volume")
	}
}

// The second growth finds the volumes of members that have left. Scaling replaces no other pod.
func scaleUpAndDown(t *testing.T, r *release) {
	before := r.podIDs(t)
	for _, n := range []int{5, 3, 5} {
		r.upgrade(t, fmt.Sprint("--set replicas=", n))
		r.expectMembers(t, n)
	}
	r.run(t, "helm rollback spacegrid --wait --timeout "+patience.String())
	if !slices.Equal(r.podIDs(t), before) {
		t.Error("scaling replaced a pod that was to stay")
	}
}

// runManual runs the sh blocks of the manual that follow a marker, without the functions of release.try.
func runManual(t *testing.T, r *release, marker string) string {
	page, err := os.ReadFile("docs/kubernetes.md")
	must(t, err)
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?s)<!-- kubernetes: "+marker+" -->\n```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		script.Write(block[1])
	}
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "commands"), []byte(script.String()), 0o644))
	return r.run(t, `export PATH=$PWD/bin/linux-$(dpkg --print-architecture):$PATH; unset HELM_NAMESPACE
		ln -s $PWD/deploy `+dir+`; cd `+dir+`; bash -euo pipefail commands`)
}

// The manual's first commands lead from an empty cluster to a write, and its client's commands read it.
func followManual(t *testing.T) {
	r := newRelease(t, "default")
	if out := runManual(t, r, "first"); !strings.Contains(out, "hello") {
		t.Errorf("the commands printed:\n%s", out)
	}
}

// The plain file forms a grid with the Secrets that the manual makes.
func applyPlainFile(t *testing.T) {
	r := newRelease(t, "spacegrid")
	runManual(t, r, "plain")
	r.expectMembers(t, 3)
	startLoad(t, r)
}

// An upgrade changes no immutable field and keeps the generated Secrets. Both charts run the same program.
func upgradeFromPrevious(t *testing.T) {
	r, dir := newRelease(t, "previous"), t.TempDir()
	r.run(t, `image=$(ctr images list -q | grep '/spacegrid:`+version.Program+`$'); ctr images tag --force $image ${image%:*}:0.0.1`)
	source := chart
	if *from != "" {
		r.run(t, fmt.Sprintf("git archive %q %s | tar -x -C %s", *from, chart, dir))
		source = filepath.Join(dir, chart)
	}
	r.run(t, "helm package --version 0.0.1 --app-version 0.0.1 --destination "+dir+" "+source)
	r.install(t, filepath.Join(dir, "spacegrid-0.0.1.tgz"), "")
	load := startLoad(t, r)
	r.upgrade(t, "")
	r.expectMembers(t, 3)
	r.run(t, `[ "$(kubectl get pods -o jsonpath='{.items[*].spec.containers[0].image}' | grep -o `+version.Program+` | wc -l)" = 3 ]`)
	load.check(t)
}

// Workers log in and attach, the Service serves the unit's routes, and the monitor's token reads the
// series by which KEDA scales. The certificate authority is in cert-manager's format.
func runWorkers(t *testing.T) {
	r, dir := newRelease(t, "workers"), t.TempDir()
	r.run(t, `cd `+dir+`; kubectl create namespace $NAMESPACE
		openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -days 365 -keyout tls.key -out tls.crt
		kubectl create secret tls authority --cert tls.crt --key tls.key`)
	r.install(t, chart, "--set certs.authoritySecret=authority,image.repository=shop,program={shop},appPort=8080,workers.units={shop},workers.replicas=2")
	r.run(t, `echo '{"id":1,"name":"tea","price":3.00}' | spacegrid import catalogue - --format jsonl
		echo '{unit: shop, instances: {min: 7, max: 20}}' | spacegrid unit apply /dev/stdin`)
	service, secrets := r.serviceIP(t), r.secrets(t)
	expect := func(client *http.Client, url, want string) {
		eventually(t, func() error {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
			must(t, err)
			request.Header.Set("Authorization", "Bearer "+secrets["monitor"])
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if body, _ := io.ReadAll(response.Body); !strings.Contains(string(body), want) {
				return fmt.Errorf("%s lacks %s: %s %.300s", url, want, response.Status, body)
			}
			return nil
		})
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: r.clientTLS(t)}, Timeout: requestTimeout}
	expect(client, "http://"+service+":8080/items/1", "tea")
	expect(client, "https://"+service+":7380/metrics", `spacegrid_unit_load_instances{unit="shop"} 5`)
	expect(client, "https://"+service+":7380/metrics", `spacegrid_unit_load_workers{unit="shop"} 4`)
	// The workers find the members again when all of them have new addresses.
	deleteAllPods(t, r)
	r.expectMembers(t, 3)
	expect(client, "https://"+service+":7380/metrics", `spacegrid_unit_load_instances{unit="shop"} 5`)
}

// A new release with another number of members restores what the value `backup` has saved. A
// directory of the node stands in for the bucket.
func backUpAndRestore(t *testing.T) {
	const (
		place  = "file:///backups/grid"
		volume = `--set config.backup-dir=/backups --set-json 'podPatch.spec={"volumes":[{"name":"backups","hostPath":{"path":"/var/lib/backups"}}],` +
			`"containers":[{"name":"spacegrid","volumeMounts":[{"name":"backups","mountPath":"/backups"}]}]}'`
	)
	install := func(r *release, flags string) {
		r.run(t, "install -d -o 65532 /var/lib/backups; helm install spacegrid "+chart+" --create-namespace --wait "+volume+" "+flags)
	}
	source := newRelease(t, "backup")
	install(source, "--set backup.to="+place)
	source.run(t, "spacegrid write default greeting hello")
	source.await(t, "copy=copy$RANDOM; spacegrid backup load --from "+place+" default --as $copy; spacegrid read $copy greeting")
	target := newRelease(t, "restore")
	install(target, "--set replicas=1,config.restore-from="+place)
	target.run(t, "spacegrid read default greeting | grep hello")
	target.upgrade(t, "") // the hook accepts a grid with fewer members than copies
}

// The data outlives the release, and one command recovers it from the last of three volumes.
func reinstallAndRecover(t *testing.T) {
	const read = "spacegrid read default greeting | grep hello"
	r := newRelease(t, "recover")
	r.install(t, chart, "")
	r.run(t, "spacegrid write default greeting hello; helm uninstall spacegrid --wait --cascade foreground")
	// Helm can return while the StatefulSet still has its finalizer. An installation would adopt it, and lose it.
	r.run(t, "kubectl wait --for=delete statefulset/spacegrid --timeout 5m")
	r.install(t, chart, "")
	r.run(t, read+"; kubectl delete pvc/data-spacegrid-{1,2} pod/spacegrid-{1,2}")
	r.await(t, "spacegrid recover --accept-loss")
	r.expectMembers(t, 3)
	r.run(t, read)
}
