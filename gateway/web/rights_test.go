package web

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/gateway/web/wsclient"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

type securedServer struct {
	*testing.T
	*Server
}

func openSecuredServer(t *testing.T, g *grid.Grid) securedServer {
	c := Config{Grid: g, Logger: slog.New(slog.DiscardHandler)}
	if g.Node() != nil {
		c.Self = g.Node().Name()
	}
	s, err := New(c)
	accesstest.Must(t, err)
	t.Cleanup(func() { s.Close() })
	return securedServer{t, s}
}

func (d securedServer) send(token, method, url, body string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, url, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", typeJSON)
	r.Header.Set("Authorization", "Bearer "+token)
	d.ServeHTTP(w, r)
	return w
}

// try sends a request that reaches the data of a route.
func (d securedServer) try(token string, rt *route, name, key string) *httptest.ResponseRecorder {
	path := strings.NewReplacer("{space}", name, "{key}", url.PathEscape(key), "{unit}", accesstest.Unit, "{", "", "}", "").Replace(rt.path)
	const mutations, filter = `[{"op":"set","path":"n","value":1}]`, `{"where":"n >= 1","limit":2}`
	claim := fmt.Sprintf(`{"key":%q,"token":%q}`, key, space.Token{Epoch: 1, Number: 1})
	body := cmp.Or(map[string]string{
		"write": `{"n":2}`, "change": mutations, "change_match": `{"mutations":` + mutations + `}`, "query": filter, "read_match": filter,
		"ack": claim, "nack": claim, "extend": claim, "space_create": `{"name":"` + name + `"}`, "changes": `{"limit":-1}`,
	}[rt.op], "{}")
	switch {
	case rt.op == "changes":
		path += "?limit=-1" // what they show is for the guard's tests of watches
	case strings.HasSuffix(path, "/entries"), strings.HasSuffix(path, "/elements"):
		path += "?key=" + url.QueryEscape(key)
	}
	if rt.method == http.MethodGet || rt.method == http.MethodDelete {
		body = ""
	}
	return d.send(token, rt.method, "http://localhost"+path, body)
}

func drawsKey(rt route) bool { return rt.op == "write" && rt.method == http.MethodPost }

// Every route has a row, and every kind of user gets the answer that the row says.
func TestSweepOfRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{})
		d, tally := openSecuredServer(t, g), accesstest.Tally(t)
		for _, role := range accesstest.Roles() {
			var token string
			role.Enter(t, g, func(s string) { token = s })
			for _, rt := range routes() {
				right := routeRights[rt.method+" "+rt.path]
				want := role.May(right, role.OnAll)
				switch {
				case right == 0:
					t.Fatalf("%s %s has no row in routeRights", rt.method, rt.path)
				case strings.Contains(rt.path, "/entries") && !drawsKey(rt), strings.Contains(rt.path, "/elements"):
					want = role.May(right, role.OnKey)
				case rt.op == "query", rt.op == "read_match":
					want = role.May(right, role.OnSome)
				case systemSpaceOf(&rt) != "":
					want = role.Name == "admin"
				case rt.op == "space_create":
					want = role.May(access.Own, role.OnAll)
				case rt.op == "space_describe":
					want = role.OnSome > 0 || role.May(access.Monitor, 0)
				}
				w := d.try(token, &rt, accesstest.Space, accesstest.Key)
				tally(&role, fmt.Sprint(rt.method, rt.path, w.Body), want, w.Code != http.StatusUnauthorized && w.Code != http.StatusForbidden)
				if rt.op == "space_drop" {
					_, err := g.CreateSpace(t.Context(), space.Definition{Name: accesstest.Space})
					accesstest.Must(t, err)
				}
			}
		}
	})
}

// No message of a WebSocket is answered before a login or after its end, and a watch takes the right to read.
func TestSweepOfFrames(t *testing.T) {
	g, _ := accesstest.Open(t, grid.Config{})
	server, tally := httptest.NewServer(openSecuredServer(t, g).Server), accesstest.Tally(t)
	defer server.Close()
	frames := []string{`{"t":"ping"}`, `{"t":"ack","id":1}`, `{"t":"credit","id":1,"n":1}`, `{"t":"unwatch","id":1}`, `{"t":"watch","id":1,"space":"default","credit":9}`}
	for _, role := range accesstest.Roles() {
		dialer := websocket.Dialer{Subprotocols: []string{subprotocol}}
		ws, _, err := dialer.Dial("ws"+server.URL[4:]+"/v1/ws", nil)
		accesstest.Must(t, err)
		answered := func(frame string) bool {
			ws.WriteMessage(websocket.TextMessage, []byte(frame))
			_, b, err := ws.ReadMessage()
			if bytes.Contains(b, []byte(`"watching"`)) {
				_, b, err = ws.ReadMessage()
			}
			if err != nil && !websocket.IsCloseError(err, closeLogin) {
				t.Fatalf("%s: %v", role.Name, err)
			}
			return err == nil && !bytes.Contains(b, []byte(codeDenied.ID))
		}
		role.Enter(t, g, func(token string) { tally(&role, "hello", true, answered(`{"t":"hello","token":"`+token+`"}`)) })
		switch role.Name {
		case "nobody":
			tally(&role, "hello", false, answered(`{"t":"hello"}`))
		case "disabled":
			ws.ReadMessage() // the end comes unasked
		}
		for _, frame := range frames {
			tally(&role, frame, role.May(access.LoggedIn, 0) && (role.OnSome > 0 || !strings.Contains(frame, "space")), answered(frame))
		}
		ws.Close()
	}
}

// Whatever a restricted user sends, the answers do not depend on what is hidden from it.
func TestTwoWorldsOfRoutes(t *testing.T) {
	all := slices.DeleteFunc(routes(), func(rt route) bool { return routeRights[rt.method+" "+rt.path] == access.Anyone || drawsKey(rt) })
	run := func(world int) (answers []string) {
		g, _ := accesstest.Open(t, grid.Config{})
		accesstest.Hide(t, g, world)
		d, token, draw := openSecuredServer(t, g), accesstest.Add(t, g, "u", "write:default:mine:*"), rand.New(rand.NewPCG(1, 1))
		for range 1000 {
			key := fmt.Sprintf([]string{"mine:%d", "theirs:{%d}0"}[draw.IntN(2)], draw.IntN(8))
			w := d.try(token, &all[draw.IntN(len(all))], []string{"default", "default", "secret1"}[draw.IntN(3)], key)
			answers = append(answers, fmt.Sprint(w.Code, w.Header(), w.Body))
		}
		return answers
	}
	one, other := run(1), run(2)
	for i := range one {
		if one[i] != other[i] {
			t.Fatalf("%q in one world, %q in the other", one[i], other[i])
		}
	}
	t.Logf("worlds %d", len(one))
}

// The Go client of the WebSocket logs in over TLS, and gives up when it is refused.
func TestSocketClientLogsIn(t *testing.T) {
	g, _ := accesstest.Open(t, grid.Config{})
	server := httptest.NewTLSServer(openSecuredServer(t, g).Server)
	defer server.Close()
	c := wsclient.Config{Addresses: []string{"ws" + server.URL[4:]}, Space: accesstest.Space, TLS: server.Client().Transport.(*http.Transport).TLSClientConfig}
	for _, c.Token = range []string{"", accesstest.Add(t, g, "ann", "read:*")} {
		for _, err := range wsclient.New(c).Events(t.Context()) {
			if (err == nil) != (c.Token != "") {
				t.Errorf("with the token %q: %v", c.Token, err)
			}
			break
		}
	}
}

// A secured member rejects foreign host names, and a server beside it does not share its login with
// clients.
func TestClosedDoors(t *testing.T) {
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	token := accesstest.Add(t, g, "root", "admin")
	remote, err := grid.DialWith(t.Context(), grid.Login{Token: token, CAFile: ca}.Dial, g.Node().Addr())
	accesstest.Must(t, err)
	defer remote.Close()
	member, worker := openSecuredServer(t, g), openSecuredServer(t, remote)
	if m := member.send(token, "GET", "http://localhost/metrics", "").Body.String(); !strings.Contains(m, "spacegrid_tls_expiry_seconds 7.7") {
		t.Error("the metrics lack the 90 days of the certificate")
	}
	for _, x := range []struct {
		server     securedServer
		token, url string
		want       int
	}{
		{member, token, "http://rebound.example/v1/spaces", 403},
		{member, token, "http://192.0.2.1/v1/spaces", 200},
		{member, "", "http://localhost/readyz", 200},
		{worker, "", "http://localhost/v1/spaces", 401},
		{worker, token, "http://localhost/v1/spaces", 401},
		{worker, "", "http://localhost/metrics", 200},
	} {
		if w := x.server.send(x.token, "GET", x.url, ""); w.Code != x.want {
			t.Errorf("%s: %d %s, want %d", x.url, w.Code, w.Body, x.want)
		}
	}
}
