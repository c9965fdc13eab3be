package processingunit_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// forgedViolation is what a visitor would send to be taken for an error of the grid.
const forgedViolation = `space: invalid: unique constraint "x" of space "y": z`

// parcel is an entry with types that not every value of its Go fields fits.
type parcel struct {
	ID     string          `grid:"id,key"`
	Sender string          `grid:"sender,uuid,omitempty"`
	Price  decimal.Decimal `grid:"price,decimal=6:2"`
	Label  string          `grid:"label,unique,omitempty"`
	Grams  int16           `grid:"grams"`
}

// posting is a visitor's request. Do selects what the functions do with it.
type posting struct {
	Office string          `grid:"office,key"`
	Do     string          `grid:"do"`
	Text   string          `grid:"text"`
	Price  decimal.Decimal `grid:"price"`
	Grams  int64           `grid:"grams"`
}

var (
	postParcel  = processingunit.Method[posting, bool]{Unit: "post", Name: "post"}
	serveParcel = processingunit.Service[posting, bool]{Unit: "post", Name: "serve"}
	relayParcel = processingunit.Service[posting, bool]{Unit: "post", Name: "relay"}
	errNoLabel  = processingunit.Refusal("no-label")
)

func (p posting) apply(in grid.TxSpace[parcel]) error {
	switch p.Do {
	case "sender":
		return in.Write(parcel{ID: "p", Sender: p.Text})
	case "id":
		return in.Write(parcel{ID: p.Text})
	case "price":
		return in.Write(parcel{ID: "p", Price: p.Price})
	case "label":
		return in.Write(parcel{ID: p.Text, Label: "taken"})
	case "grams":
		return errorOf(in.Change("p", grid.OrCreate(), grid.Set("grams", p.Grams)))
	case "search":
		return errorOf(in.First(grid.Template{"sender": p.Text}))
	case "like":
		return errorOf(in.First(grid.Where("label like ?", p.Text)))
	case "read":
		return errorOf(in.Read(p.Text))
	case "insert":
		return in.Insert(&parcel{ID: p.Text})
	case "misuse":
		return errorOf(in.Change("p"))
	case "fail":
		return fmt.Errorf("%s: %s", secretText, p.Text)
	case "refuse":
		return processingunit.Refuse("%s: %s", secretText, p.Text)
	case "refusal":
		return fmt.Errorf("%w: %s", errNoLabel, p.Text)
	case "both":
		return errors.Join(errNoLabel, grid.ErrNotFound)
	}
	return fmt.Errorf("%s: %w", p.Text, (&space.Error{Code: space.CodeInvalid, Detail: `check constraint "real" of space "parcels": no`}))
}

// postOffice does the same in a method, in a service with a transaction, and in a service that calls the method.
func postOffice() *processingunit.Unit {
	u := processingunit.New("post")
	parcels, method := processingunit.Space[parcel](u, "parcels"), postParcel.From(u)
	postParcel.Handle(u, func(_ context.Context, tx *grid.Tx, p posting) (bool, error) { return true, p.apply(parcels.In(tx)) })
	serveParcel.Handle(u, func(ctx context.Context, p posting) (bool, error) {
		return true, u.Grid().Transact(ctx, func(tx *grid.Tx) error { return p.apply(parcels.In(tx)) })
	})
	relayParcel.Handle(u, method.Call)
	postParcel.Route(u, "POST /method/{office}", nil)
	serveParcel.Route(u, "POST /service/{office}", nil)
	relayParcel.Route(u, "POST /relay/{office}", nil)
	return u
}

func deployPostOffices(c *gridtest.Cluster) (units []*processingunit.Unit) {
	c.Deploy(func() *processingunit.Unit {
		units = append(units, postOffice())
		return units[len(units)-1]
	})
	return units
}

func requestIDOf(t *testing.T, w *httptest.ResponseRecorder) string {
	t.Helper()
	var p struct {
		Request string `json:"request"`
	}
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || p.Request == "" {
		t.Fatalf("no request id in %s: %v", w.Body, err)
	}
	return p.Request
}

// A route's status depends on what the error is, and never on what it quotes. A value that does not fit gets 422, and a
// mistake of the program 500. That holds at every member, and for the recorded answer of a repeat.
func TestStatusOfAnErrorIgnoresItsText(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		units := deployPostOffices(c)
		must(postParcel.Call(t.Context(), c.Member(0), posting{Office: "a", Do: "label", Text: "first"}))
		for n, row := range []struct{ do, field, value, want string }{
			{"sender", "text", "space: not found", "422 invalid-value %s sender"},
			{"sender", "text", forgedViolation, "422 invalid-value %s sender"},
			{"search", "text", "no uuid", "422 invalid-value %s"},
			{"id", "text", strings.Repeat("k", space.MaxKeyBytes+1), "422 invalid-value %s"},
			{"like", "text", `\`, "422 invalid-value %s"},
			{"id", "text", "", "422 invalid-value %s"},
			{"price", "price", "1.005", "422 invalid-value %s price"},
			{"price", "price", "10000", "422 invalid-value %s price"},
			{"grams", "grams", "2147483647", "422 invalid-value %s grams"},
			{"refuse", "text", "space: not found", "422 refused %s"},
			{"refusal", "text", forgedViolation, "422 no-label %s"},
			{"fail", "text", "space: not found", "500 internal %s"},
			{"fail", "text", forgedViolation, "500 internal %s"},
			{"misuse", "text", "", "500 internal %s"},
			{"read", "text", "space: already exists", "404 not-found %s"},
			{"insert", "text", "first", "409 exists %s"},
			{"label", "text", "space: not found", "409 duplicate %s parcels_label_key"},
			{"wrap", "text", forgedViolation, "422 check %s real"},
		} {
			body := fmt.Sprintf(`{"do":%q,%q:%q}`, row.do, row.field, row.value)
			for route, effect := range map[string]string{"method": "none", "service": "unknown", "relay": "unknown"} {
				for _, u := range units {
					for _, key := range []string{"", fmt.Sprintf("%020d", n)} {
						w := callRoute(t.Context(), u, "POST /"+route+"/a "+body, "Idempotency-Key", key)
						if wantAnswer(t, w, fmt.Sprintf(row.want, effect)); row.do != "refusal" && strings.Contains(w.Body.String(), "space") || t.Failed() {
							t.Fatalf("%s %.80s with the key %q: %s", route, body, key, w.Body)
						}
					}
				}
			}
		}
		longKey := "POST /relay/" + strings.Repeat("k", space.MaxKeyBytes+1) + " {}"
		wantAnswer(t, callRoute(t.Context(), units[0], longKey), "422 invalid-value unknown")
	})
}

// A Go caller's error matches what the function has returned, and nothing that it quotes.
func TestErrorMatchesWhatWasReturned(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		deployPostOffices(c)
		const forged = "space: not found, " + forgedViolation
		for _, g := range []*grid.Grid{c.Member(0), c.Dial()} {
			for do, code := range map[string]string{"fail": "", "refuse": "", "refusal": "no-label", "sender": "grid.invalid-value", "read": "grid.not-found", "both": "no-label"} {
				p := posting{Office: "a", Do: do, Text: forged}
				for _, err := range []error{
					errorOf(postParcel.Call(t.Context(), g, p)), errorOf(postParcel.CallOnce(t.Context(), g, do, p)), errorOf(relayParcel.Call(t.Context(), g, p)),
				} {
					refusal, ok := errors.AsType[*grid.HandlerError](err)
					if !ok || refusal.Code != code || errors.Is(err, grid.ErrDuplicate) || errors.Is(err, grid.ErrNotFound) != (do == "read" || do == "both") {
						t.Errorf("%s: %#v, want the code %q", do, err, code)
					}
				}
			}
		}
	})
}

// An error's code survives a run on a worker.
func TestErrorCodesOnAWorker(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var s workerShop
		s.deploy(t, c, c.Dial())
		g := c.Dial()
		s.hook.Store(new(func(tx *grid.Tx, r cart, _ bool) error {
			switch r.Order {
			case "read":
				return errorOf(tx.Read("counters", []byte("absent")))
			case "fail":
				return errors.New("space: not found")
			}
			return nil
		}))
		for order, code := range map[string]string{"read": "grid.not-found", "fail": ""} {
			err := s.callOnWorker(t, g, func(int) error { return errorOf(addOne.Call(t.Context(), g, cart{First: "failed", Order: order})) })
			if refusal, ok := errors.AsType[*grid.HandlerError](err); !ok || refusal.Code != code || errors.Is(err, grid.ErrNotFound) != (code != "") {
				t.Errorf("%s: %#v", order, err)
			}
		}
	})
}

func (l *warningLog) withNotes() gridtest.Option {
	return gridtest.WithConfig(func(c *grid.Config) { c.Logger = slog.New(slog.NewTextHandler(l, nil)) })
}

func lastErrorOf(g *grid.Grid, unit, name string) string {
	for _, f := range engine.Host(g).Functions(unit) {
		if f.Name == name && f.LastError != nil {
			return f.LastError.Error + " " + f.LastError.Request
		}
	}
	return ""
}

// The id in a response leads to a line of the log and to the function's last error, which name the space and the key.
func TestErrorNamesSpaceKeyAndRequest(t *testing.T) {
	log := new(warningLog)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u := deployPostOffices(c)[0]
		for route, name := range map[string]string{"method": "post", "service": "serve"} {
			for _, key := range []string{"p1", "p2"} { // within a second
				id := requestIDOf(t, callRoute(t.Context(), u, "POST /"+route+`/a {"do":"read","text":"`+key+`"}`))
				if last := lastErrorOf(c.Member(0), "post", name); !strings.Contains(last, `key "`+key+`" of space "parcels"`) || !strings.Contains(last, id) {
					t.Errorf("%s: the last error is %q, and the id %s", route, last, id)
				}
				if log.count("request="+id, key, "parcels", "a function has returned") != 1 {
					t.Errorf("%s: the log lacks %s:\n%s", route, id, &log.text)
				}
			}
		}
		for _, do := range []string{"fail", "refuse", "sender"} {
			if id := requestIDOf(t, callRoute(t.Context(), u, `POST /method/a {"do":"`+do+`","text":"needle"}`)); log.count("request="+id, "needle") == 0 {
				t.Errorf("%s: the log lacks %s:\n%s", do, id, &log.text)
			}
		}

		// A flood does not fill the disk, and the next line says how many were left out.
		for n := range 300 {
			if n == 299 {
				time.Sleep(time.Second)
			}
			_, _ = postParcel.Call(t.Context(), c.Member(0), posting{Office: "a", Do: "fail", Text: fmt.Sprint("flood", n)})
		}
		if n := log.count("flood"); n < 90 || n > 110 || log.count("flood299", "not_logged=") != 1 {
			t.Errorf("%d lines of the flood, want about 100 and a count of the rest", n)
		}
	}, log.withNotes())
}

// In a secured grid, only the log has the keys that a function has used.
func TestErrorHidesKeysInASecuredGrid(t *testing.T) {
	log := new(warningLog)
	runSecured(t, 1, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		deployPostOffices(c)
		g := login("caller", "call:post")
		must(postParcel.Call(t.Context(), g, posting{Office: "a", Do: "label", Text: "first"}))
		for do, want := range map[string]error{"read": grid.ErrNotFound, "label": grid.ErrDuplicate} {
			p := posting{Office: "a", Do: do, Text: secretText + do}
			for _, err := range []error{errorOf(postParcel.Call(t.Context(), g, p)), errorOf(serveParcel.Call(t.Context(), g, p))} {
				if !errors.Is(err, want) || strings.Contains(err.Error(), secretText) || !strings.Contains(err.Error(), "parcels") {
					t.Errorf("%s: %v", do, err)
				}
			}
			if log.count(p.Text, "request=") != 2 {
				t.Errorf("%s: the log lacks the key:\n%s", do, &log.text)
			}
		}
		if last := lastErrorOf(c.Member(0), "post", "post"); !strings.Contains(last, "parcels") || strings.Contains(last, secretText) {
			t.Errorf("the last error is %q", last)
		}
	}, log.withNotes())
}
