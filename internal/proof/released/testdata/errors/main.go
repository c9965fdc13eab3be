// Command errors is built with a release and with this version. "errors call ADDR" calls a member's functions, and prints what
// it makes of each error. With any other arguments it is that member.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

type request struct {
	Do string `grid:"do,key"`
}

type user struct {
	Name  string `grid:"name,key"`
	Email string `grid:"email,unique"`
	Badge string `grid:"badge,uuid,omitempty"`
}

var (
	method    = processingunit.Method[request, bool]{Unit: "users", Name: "method"}
	service   = processingunit.Service[request, bool]{Unit: "users", Name: "service"}
	errClosed = processingunit.Refusal("closed")
)

func main() {
	if len(os.Args) == 3 && os.Args[1] == "call" {
		if err := call(context.Background(), os.Args[2]); err != nil {
			log.Fatal(err)
		}
		return
	}
	u := processingunit.New("users")
	users := processingunit.Space[user](u, "users")
	method.Handle(u, func(_ context.Context, tx *grid.Tx, r request) (bool, error) { return true, r.run(users.In(tx)) })
	service.Handle(u, func(ctx context.Context, r request) (bool, error) {
		return true, u.Grid().Transact(ctx, func(tx *grid.Tx) error { return r.run(users.In(tx)) })
	})
	member.Main(u)
}

func (r request) run(users grid.TxSpace[user]) error {
	switch r.Do {
	case "missing":
		_, err := users.Read("nobody")
		return err
	case "duplicate":
		return errors.Join(users.Write(user{Name: "ann", Email: "a"}), users.Write(user{Name: "bob", Email: "a"}))
	case "refusal":
		return fmt.Errorf("%w: %w", errClosed, grid.ErrNotFound)
	case "refuse":
		return processingunit.Refuse("no")
	case "unfit":
		return users.Write(user{Name: "cy", Badge: "no uuid"})
	}
	return errors.New("the visitor wrote space: not found")
}

// call prints a line for each request, with the same findings for a method, a method with a request id, and a service.
func call(ctx context.Context, addr string) error {
	g, err := grid.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer g.Close()
	front := processingunit.New("front")
	method.Route(front, "POST /{do}", nil)
	if err := front.DeployWorkers(ctx, g); err != nil {
		return err
	}
	defer front.Drain()

	for _, do := range []string{"missing", "duplicate", "refusal", "refuse", "unfit", "quote"} {
		_, plain := method.Call(ctx, g, request{do})
		_, once := method.CallOnce(ctx, g, "id", request{do})
		_, served := service.Call(ctx, g, request{do})
		if findings(once) != findings(plain) || findings(served) != findings(plain) {
			return fmt.Errorf("%s: the errors differ: %v; %v; %v", do, plain, once, served)
		}
		w := httptest.NewRecorder()
		front.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/"+do, nil))
		fmt.Printf("%s %d%s\n", do, w.Code, findings(plain))
	}
	return nil
}

func findings(err error) (text string) {
	if errors.Is(err, errClosed) {
		text += " closed"
	}
	if errors.Is(err, grid.ErrNotFound) {
		text += " not-found"
	}
	if broken, ok := errors.AsType[*grid.ConstraintError](err); ok && errors.Is(err, grid.ErrDuplicate) {
		text += " " + broken.Name
	}
	return text
}
