package processingunit_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/processingunit"
)

// specimen has a field of each form that plain JSON knows.
type specimen struct {
	Name   string          `grid:"name,key"`
	Do     string          `grid:"do,omitempty"`
	At     time.Time       `grid:"at"`
	Day    time.Time       `grid:"day,date"`
	Price  decimal.Decimal `grid:"price"`
	Total  decimal.Decimal `grid:"total,decimal"`
	Rate   decimal.Decimal `grid:"rate,number"`
	Big    int64           `grid:"big"`
	Small  int16           `grid:"small"`
	Ratio  float64         `grid:"ratio"`
	Raw    []byte          `grid:"raw"`
	Addr   netip.Addr      `grid:"addr"`
	Note   sql.NullString  `grid:"note"`
	Counts map[int]bool    `grid:"counts"`
	Parts  []*specimenPart `grid:"parts"`
}

type specimenPart struct {
	At *time.Time `grid:"at"`
}

var (
	errRare, errWho = processingunit.Refusal("too-rare"), processingunit.Refusal("who")

	keepSpecimen = processingunit.Method[specimen, specimen]{
		Unit: "museum", Name: "keep", Refusals: processingunit.Refusals(errRare, grid.ErrNotFound, grid.ErrDuplicate).WithLogin(errWho),
	}
	showSpecimen = processingunit.Service[specimen, specimen]{Unit: "museum", Name: "show"}

	// A released program may compare methods and services.
	_, _ = keepSpecimen == processingunit.Method[specimen, specimen]{}, showSpecimen == processingunit.Service[specimen, specimen]{}
)

func museum() *processingunit.Unit {
	u := processingunit.New("museum")
	u.HTTP("GET /api.json", u.OpenAPI())
	errs := map[string]error{"rare": errRare, "other": processingunit.Refusal("surprise"), "miss": grid.ErrNotFound, "fail": errors.New("no"), "refuse": processingunit.Refuse("no")}
	keepSpecimen.Handle(u, func(_ context.Context, _ *grid.Tx, s specimen) (specimen, error) { return s, errs[s.Do] })
	showSpecimen.Handle(u, func(_ context.Context, s specimen) (specimen, error) { return s, errs[s.Do] })
	keepSpecimen.Route(u, "POST /specimens", func(_ *http.Request, s *specimen) (string, error) {
		return "", map[string]error{"stranger": errWho}[s.Do]
	})
	keepSpecimen.Route(u, "PUT museum.example/specimens/{name...}", nil)
	keepSpecimen.Route(u, "POST /queued/{$}", nil)
	showSpecimen.Route(u, "GET /specimens/{name}", nil)
	processingunit.WaitingRoom(u, "door", processingunit.RoomOptions{Routes: []string{"POST /queued/{$}"}, Opens: time.Now().Add(time.Hour)})
	return u
}

// jsonSchema has the keywords that the documents use.
type jsonSchema struct {
	Ref                          string `json:"$ref"`
	Type, Format, Pattern, Const string
	Enum, Required               []string
	AnyOf                        []*jsonSchema
	Items                        *jsonSchema
	Properties                   map[string]*jsonSchema
	AdditionalProperties         *jsonSchema
}

type apiContent struct {
	Content map[string]struct{ Schema *jsonSchema }
}

type apiDocument struct {
	Paths map[string]map[string]struct {
		Parameters  []struct{ Name, In string }
		RequestBody apiContent
		Responses   map[string]apiContent
	}
	Components struct{ Schemas map[string]*jsonSchema }
}

var stringFormats = map[string]*regexp.Regexp{
	"": regexp.MustCompile(""), "date": regexp.MustCompile(`^\d{4}-\d\d-\d\d$`), "date-time": regexp.MustCompile(`^\d{4}-\d\d-\d\dT`),
	"decimal": regexp.MustCompile(`^-?[\d.]+$`), "byte": regexp.MustCompile(`^[\w+/=]*$`),
}

// allows validates a value. Unlike JSON Schema, it refuses a member that is not described, and a schema that allows anything.
func (d *apiDocument) allows(s *jsonSchema, value any) bool {
	switch {
	case s == nil:
		return false
	case s.Ref != "":
		return d.allows(d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")], value)
	case s.AnyOf != nil:
		return slices.ContainsFunc(s.AnyOf, func(s *jsonSchema) bool { return d.allows(s, value) })
	}
	switch v := value.(type) {
	case bool:
		return s.Type == "boolean"
	case float64:
		return s.Type == "number" || s.Type == "integer" && v == math.Trunc(v)
	case string:
		return s.Type == "string" && stringFormats[s.Format].MatchString(v) && regexp.MustCompile(s.Pattern).MatchString(v) &&
			(s.Const == "" || s.Const == v) && (s.Enum == nil || slices.Contains(s.Enum, v))
	case []any:
		return s.Type == "array" && !slices.ContainsFunc(v, func(e any) bool { return !d.allows(s.Items, e) })
	case map[string]any:
		for name, member := range v {
			if !d.allows(s.Properties[name], member) && !d.allows(s.AdditionalProperties, member) {
				return false
			}
		}
		return s.Type == "object" && !slices.ContainsFunc(s.Required, func(name string) bool { return !slices.Contains(slices.Collect(maps.Keys(v)), name) })
	}
	return s.Type == "null"
}

func (d *apiDocument) allowsJSON(c apiContent, text string) bool {
	var value any
	return json.Unmarshal([]byte(text), &value) == nil && d.allows(c.Content["application/json"].Schema, value)
}

func documentOf(t *testing.T, w *httptest.ResponseRecorder) (d apiDocument) {
	t.Helper()
	if err := json.Unmarshal(w.Body.Bytes(), &d); err != nil { //nolint:musttag // the names match without case
		t.Fatalf("%v: %s", err, w.Body)
	}
	return d
}

// The document describes what the routes really take and answer: each form of a value, and each status with its codes.
func TestOpenAPIDescribesRealAnswers(t *testing.T) {
	const full = `{"name":"a","at":"2027-03-01T09:00:00+01:00","day":"2027-03-01","price":"1.5","total":"2.50","rate":0.5,"big":"9007199254740993",` +
		`"small":7,"ratio":"-Infinity","raw":"AQI=","addr":"::1","note":"n","counts":{"1":true},"parts":[null,{"at":"2027-03-01T09:00:00Z"},{"at":null}]}`
	log := new(warningLog)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u := museum()
		c.Deploy(func() *processingunit.Unit { return u })
		d := documentOf(t, callRoute(t.Context(), u, "GET /api.json"))
		if !d.allowsJSON(d.Paths["/specimens"]["post"].RequestBody, full) || d.allowsJSON(d.Paths["/specimens/{name}"]["put"].RequestBody, full) {
			t.Error("the body must have all fields but those of the path")
		}
		for _, row := range []struct {
			path, request string
			status        int
		}{
			{"/specimens", "POST /specimens " + full, 200},
			{"/specimens", `POST /specimens {"name":"a"}`, 200},
			{"/specimens", `POST /specimens {"name":"a","small":"x"}`, 400},
			{"/specimens", `POST /specimens {"name":"a","do":"stranger"}`, 401},
			{"/specimens", `POST /specimens {"name":"a","do":"miss"}`, 404},
			{"/specimens", `POST /specimens {"name":"a","do":"rare"}`, 422},
			{"/specimens", `POST /specimens {"name":"a","do":"refuse"}`, 422},
			{"/specimens", `POST /specimens {"name":"a","do":"fail"}`, 500},
			{"/specimens/{name}", `PUT http://museum.example/specimens/a/b {}`, 200},
			{"/specimens/{name}", `GET /specimens/a?big=1&day=2027-03-01`, 200},
			{"/specimens/{name}", `GET /specimens/a?do=other`, 422},
			{"/queued/", `POST /queued/ {"name":"a"}`, 429},
		} {
			w, method := callRoute(t.Context(), u, row.request), strings.ToLower(strings.Fields(row.request)[0])
			if w.Code != row.status || !d.allowsJSON(d.Paths[row.path][method].Responses[strconv.Itoa(w.Code)], w.Body.String()) {
				t.Errorf("%.60s: the document does not allow %d %s", row.request, w.Code, w.Body)
			}
		}

		for got, want := range map[string]string{
			fmt.Sprint(d.Paths["/queued/"]["post"].Parameters):             "[{Idempotency-Key header} {Spacegrid-Ticket header}]",
			fmt.Sprint(d.Paths["/specimens/{name}"]["put"].Parameters):     "[{name path} {Idempotency-Key header}]",
			fmt.Sprint(d.Paths["/specimens/{name}"]["get"].Parameters[:3]): "[{name path} {do query} {at query}]",
			fmt.Sprint(slices.Sorted(maps.Keys(d.Paths))):                  "[/queued/ /specimens /specimens/{name}]",
		} {
			if got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}

		// A declaration is a closed list, so the route says when it is incomplete.
		if log.count("not declared") != 0 {
			t.Errorf("a warning of declared refusals:\n%s", &log.text)
		}
		w := callRoute(t.Context(), u, `POST /specimens {"name":"a","do":"other"}`)
		if d.allowsJSON(d.Paths["/specimens"]["post"].Responses["422"], w.Body.String()) || log.count("not declared", "surprise") != 1 {
			t.Errorf("%s:\n%s", w.Body, &log.text)
		}

		// The path is the application's, and no other has the document.
		if w := callRoute(t.Context(), u, "GET /openapi.json"); w.Code != http.StatusNotFound {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}, log.option())
}

// The HTTP port lists a method's refusals under the codes that it gives them.
func TestPortListsDeclaredRefusals(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(museum)
		schemas := must(engine.Host(c.Dial()).Dispatcher().Handlers(t.Context())).Units.Operations(nil).Schemas
		if s := schemas["MuseumKeepRefusal"]; s == nil || !slices.Equal(s.Enum, []string{"too-rare", "grid.not-found"}) || schemas["MuseumShowRefusal"] != nil {
			t.Errorf("%+v", s)
		}
	})
}

// Only an error that callers can recognize can be declared.
func TestRefusalsNeedACode(t *testing.T) {
	for name, declare := range map[string]func(){
		"plain":    func() { processingunit.Refusals(errors.New("sold")) },
		"Refuse":   func() { processingunit.Refusals(processingunit.Refuse("sold")) },
		"nil":      func() { processingunit.Refusals(nil) },
		"at login": func() { processingunit.Refusals().WithLogin(grid.ErrNotFound) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if r := fmt.Sprint(recover()); !strings.Contains(r, "cannot be declared") {
					t.Errorf("panic: %s", r)
				}
			}()
			declare()
		})
	}
}
