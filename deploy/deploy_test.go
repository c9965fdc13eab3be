// Package deploy_test checks the Kubernetes files in this directory.
package deploy_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"go.yaml.in/yaml/v3"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/autoscale"
	"github.com/spacegrid/spacegrid/internal/serve"
	"github.com/spacegrid/spacegrid/internal/unitstore"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The types below are the parts of the schemas apps/v1 and keda.sh/v1alpha1 that the files use.

type object[Spec any] struct {
	APIVersion string `yaml:"apiVersion"`
	Kind       string
	Metadata   struct{ Name string }
	Spec       Spec
}

type deploymentSpec struct {
	Selector struct {
		MatchLabels map[string]string `yaml:"matchLabels"`
	}
	Strategy struct {
		Type          string
		RollingUpdate struct {
			MaxUnavailable *int   `yaml:"maxUnavailable"`
			MaxSurge       string `yaml:"maxSurge"`
		} `yaml:"rollingUpdate"`
	}
	Template struct {
		Metadata struct{ Labels map[string]string }
		Spec     struct {
			GraceSeconds int `yaml:"terminationGracePeriodSeconds"`
			Containers   []container
		}
	}
}

type container struct {
	Name, Image string
	Args        []string
	Env         []struct {
		Name      string
		ValueFrom struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name string
		Port string `yaml:"containerPort"`
	}
	Readiness probe `yaml:"readinessProbe"`
	Liveness  probe `yaml:"livenessProbe"`
	Resources struct{ Requests, Limits struct{ CPU, Memory string } }
}

type probe struct {
	HTTPGet       struct{ Path, Port string } `yaml:"httpGet"`
	PeriodSeconds int                         `yaml:"periodSeconds"`
}

type scaledObjectSpec struct {
	Target          struct{ Name string } `yaml:"scaleTargetRef"`
	MinReplicaCount int                   `yaml:"minReplicaCount"`
	MaxReplicaCount int                   `yaml:"maxReplicaCount"`
	PollingInterval int                   `yaml:"pollingInterval"`
	CooldownPeriod  int                   `yaml:"cooldownPeriod"`
	Advanced        struct {
		HPA struct {
			Behavior struct {
				ScaleUp   scalingRules `yaml:"scaleUp"`
				ScaleDown scalingRules `yaml:"scaleDown"`
			}
		} `yaml:"horizontalPodAutoscalerConfig"`
	}
	Triggers []struct {
		Type       string
		MetricType string `yaml:"metricType"`
		Metadata   struct {
			URL           string
			ValueLocation string `yaml:"valueLocation"`
			TargetValue   string `yaml:"targetValue"`
		}
	}
}

type scalingRules struct {
	Window   int `yaml:"stabilizationWindowSeconds"`
	Policies []struct {
		Type          string
		Value         int
		PeriodSeconds int `yaml:"periodSeconds"`
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// load parses a file, and fails at a key that the schema does not have.
func load[Spec any](t *testing.T, name, apiVersion, kind string) (o object[Spec]) {
	f, err := os.Open(name)
	must(t, err)
	defer f.Close()
	d := yaml.NewDecoder(f)
	d.KnownFields(true)
	if must(t, d.Decode(&o)); o.APIVersion != apiVersion || o.Kind != kind {
		t.Fatalf("%s is %s %s", name, o.APIVersion, o.Kind)
	}
	return o
}

// The files fit each other, a worker accepts the container's arguments, an update removes no
// capacity, and one step may reach the maximum.
func TestFilesAreConsistent(t *testing.T) {
	workers := load[deploymentSpec](t, "workers.yaml", "apps/v1", "Deployment")
	scaled := load[scaledObjectSpec](t, "scaledobject.yaml", "keda.sh/v1alpha1", "ScaledObject").Spec
	c, program := workers.Spec.Template.Spec.Containers[0], (&serve.Program{}).Command()
	must(t, program.ParseFlags(c.Args))
	must(t, program.PreRunE(program, nil))
	up := scaled.Advanced.HPA.Behavior.ScaleUp.Policies[0]
	for what, holds := range map[string]bool{
		"the target is the Deployment": scaled.Target.Name == workers.Metadata.Name,
		"the selector finds the pods":  reflect.DeepEqual(workers.Spec.Selector.MatchLabels, workers.Spec.Template.Metadata.Labels),
		"no pod is unavailable":        reflect.DeepEqual(workers.Spec.Strategy.RollingUpdate.MaxUnavailable, new(0)),
		"the probes find their port":   program.Flag("http").Value.String() == ":"+c.Ports[0].Port && c.Readiness.HTTPGet.Port == c.Ports[0].Name && c.Liveness.HTTPGet.Port == c.Ports[0].Name,
		"the probes have their paths":  c.Readiness.HTTPGet.Path == "/readyz" && c.Liveness.HTTPGet.Path == "/healthz",
		"one step reaches the maximum": up.Type == "Pods" && up.Value >= scaled.MaxReplicaCount,
	} {
		if !holds {
			t.Errorf("not so: %s", what)
		}
	}
}

// The trigger finds the number of workers in a member's answer, read with gjson as KEDA reads it.
// Without a declaration or a signal it finds an error, never 0, so that KEDA changes nothing.
func TestTriggerReadsTheSignal(t *testing.T) {
	trigger := load[scaledObjectSpec](t, "scaledobject.yaml", "keda.sh/v1alpha1", "ScaledObject").Spec.Triggers[0]
	if trigger.Type != "metrics-api" || trigger.MetricType != "AverageValue" || trigger.Metadata.TargetValue != "1" {
		t.Fatalf("the replicas would not equal the value: %+v", trigger)
	}
	address, err := url.Parse(trigger.Metadata.URL)
	must(t, err)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit { return processingunit.New("shop") })
		server, err := web.New(web.Config{Grid: c.Member(0), Self: c.Member(0).Node().Name()})
		must(t, err)
		defer server.Drain(t.Context())
		expect := func(when string, want float64, found bool) {
			w := httptest.NewRecorder()
			server.ServeHTTP(w, httptest.NewRequest(http.MethodGet, address.String(), http.NoBody))
			value := gjson.GetBytes(w.Body.Bytes(), trigger.Metadata.ValueLocation)
			if got := w.Code == http.StatusOK && value.Type == gjson.Number; got != found || value.Num != want {
				t.Errorf("%s: %d %s", when, w.Code, w.Body)
			}
		}
		expect("without a declaration", 0, false)
		for _, instances := range []int{3, 8} {
			must(t, unitstore.Apply(t.Context(), c.Member(1), autoscale.Declaration{Unit: "shop", Instances: autoscale.Range{Min: instances, Max: 20}}))
			time.Sleep(2 * time.Second)
			expect("with a declaration", float64(instances-3), true)
		}
		c.Isolate(0)
		time.Sleep(2 * time.Second)
		expect("without a signal", 0, false)
		c.Heal()
	})
}
