//go:build proof

package kubernetes

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const (
	chart = "deploy/chart"
	// patience bounds every wait. The machine may be busy.
	patience = 10 * time.Minute
)

// release is a grid named spacegrid, in a namespace of its own.
type release struct {
	namespace string
	logs      *logCollector
}

// newRelease returns a release that is not installed yet. When the test ends, it checks the logs of
// the namespace and stops its pods.
func newRelease(t *testing.T, namespace string) *release {
	r := &release{namespace: namespace, logs: collectLogs(namespace)}
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := r.try("kubectl get pods,events -o wide")
			t.Log(out)
		}
		r.logs.check(t, r.secrets(t))
		r.run(t, "kubectl delete statefulsets,deployments,replicasets,jobs --all --cascade=orphan; kubectl delete pods --all --now")
	})
	return r
}

// install installs a chart, in a namespace that enforces the "restricted" Pod Security Standard.
func (r *release) install(t *testing.T, chart, flags string) {
	r.run(t, "kubectl get namespace $NAMESPACE || kubectl create namespace $NAMESPACE\n"+
		"kubectl label namespace $NAMESPACE pod-security.kubernetes.io/enforce=restricted")
	r.run(t, "helm install spacegrid "+chart+" --wait --timeout "+patience.String()+" "+flags)
}

// upgrade upgrades to the shipped chart, with the earlier values and those in flags.
func (r *release) upgrade(t *testing.T, flags string) {
	r.run(t, "helm upgrade spacegrid "+chart+" --reset-then-reuse-values --wait --timeout "+patience.String()+" "+flags)
}

// try runs a script in which kubectl and helm use the release's namespace, and spacegrid runs in
// the first member's container. It returns the standard output, and the rest in the error.
func (r *release) try(script string) (string, error) {
	const prelude = `kubectl() { command kubectl -n $NAMESPACE "$@"; }; spacegrid() { kubectl exec -i spacegrid-0 -- spacegrid "$@"; }; `
	ctx, cancel := context.WithTimeout(context.Background(), patience+time.Minute)
	defer cancel()
	var stderr strings.Builder
	c := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", prelude+script)
	c.Env, c.Stderr, c.WaitDelay = append(os.Environ(), "NAMESPACE="+r.namespace, "HELM_NAMESPACE="+r.namespace), &stderr, time.Second
	out, err := c.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", script, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (r *release) run(t *testing.T, script string) string {
	t.Helper()
	out, err := r.try(script)
	must(t, err)
	return out
}

// await runs a script until it succeeds.
func (r *release) await(t *testing.T, script string) {
	t.Helper()
	eventually(t, func() error {
		_, err := r.try(script)
		return err
	})
}

// expectMembers waits until there are n pods, all of them ready members, and every partition has its copies.
func (r *release) expectMembers(t *testing.T, n int) {
	t.Helper()
	r.await(t, fmt.Sprintf(`[ "$(kubectl get pods -l app.kubernetes.io/component=member --no-headers | awk '{ printf "%%s %%s,", $2, $3 }')" = %q ]`,
		strings.Repeat("1/1 Running,", n)))
	r.await(t, fmt.Sprintf(`spacegrid scale wait 1m --safe; members=$(spacegrid members); echo "$members"; [ "$(grep -c ' alive' <<<"$members")" = %d ]`, n))
}

// podIDs returns the ids of the first three members' pods.
func (r *release) podIDs(t *testing.T) []string {
	return strings.Fields(r.run(t, "kubectl get pods spacegrid-{0,1,2} -o jsonpath='{.items[*].metadata.uid}'"))
}

// secrets returns the files in the namespace's Secrets, except Helm's own.
func (r *release) secrets(t *testing.T) map[string]string {
	var list struct {
		Items []struct {
			Data map[string][]byte `json:"data"`
		} `json:"items"`
	}
	must(t, json.Unmarshal([]byte(r.run(t, "kubectl get secrets -l owner!=helm -o json")), &list))
	files := map[string]string{}
	for _, secret := range list.Items {
		for name, data := range secret.Data {
			files[name] = strings.TrimSpace(string(data))
		}
	}
	return files
}

func (r *release) serviceIP(t *testing.T) string {
	return r.run(t, "kubectl get service spacegrid -o jsonpath={.spec.clusterIP}")
}

// clientTLS verifies members as a client in another namespace does.
func (r *release) clientTLS(t *testing.T) *tls.Config {
	secrets, roots := r.secrets(t), x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(cmp.Or(secrets["tls.crt"], secrets["ca.crt"])))
	return &tls.Config{RootCAs: roots, ServerName: "spacegrid." + r.namespace + ".svc", MinVersion: tls.VersionTLS13}
}

func eventually(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
