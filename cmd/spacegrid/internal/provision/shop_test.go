//go:build proof

package provision_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	ticketCents = 250
	// appPort is the offset of the first member's --app port in a rig's block.
	appPort = 35
)

// A secured shop under load is updated, given a broken version and rolled back. No request fails for a client that
// never retries, and the accounts agree. With -provision.long the unit takes 20 s to become ready, which is longer than
// any call waits, and the shop also returns to its first version.
func TestSecuredShopIsUpdatedUnderLoad(t *testing.T) {
	r := newRig(t, 3)
	warmUp := 500 * time.Millisecond
	if *long {
		warmUp = 20 * time.Second
	}
	r.members = fmt.Sprintf("members: {min: 3, secure: true, port_base: %d, app: %d, args: [--partitions, 4]}\n", r.portBase, r.portBase+appPort)
	declare := func(args string) {
		r.declare(fmt.Sprintf("--shop, --warm-up, %v, %s", warmUp, args), "instances: {min: 4}\nready_within: 1m\nworkers: {rules: ['own:shop-*', call:app]}")
	}
	declare("--label, one")
	p := r.run("")
	m1 := filepath.Join(r.dir, "data", "m1")
	p.awaitLine("4 instances are ready")
	if err := r.command("spaces --timeout 3s").Run(); err == nil {
		t.Fatal("the grid serves a client without a login")
	}
	r.env = []string{"SPACEGRID_ADMIN=" + m1}
	first := r.awaitCount(4).Provisioner.Version

	b := r.buyers(4)
	declare("--label, two")
	r.expect("unit update app", 0, "waiting for member m3 to become ready")
	b.expectVersion("two")
	declare("--label, three, --fault, exit")
	r.expect("unit update app --members-first", 1, "was rolled back")
	b.expectVersion("two")
	if *long {
		r.expect("unit update app", 1, "was rolled back")
		r.expect("unit rollback app", 0, "runs version "+first)
		b.expectVersion("one")
	}
	b.load.Stop()
	r.awaitCount(4)
	t.Logf("%d purchases, %d failed, the slowest took %v", len(b.bought), len(b.failures), b.slowest.Round(time.Millisecond))
	if len(b.failures) > 0 {
		t.Errorf("failed requests: %v", b.failures[:min(len(b.failures), 10)])
	}
	checkAccounts(r, m1, b.bought)
}

// buyers buy at the members' --app ports. They send each request once. A buyer moves on to the next member only if the
// connection is refused, so that nothing was sent.
type buyers struct {
	r    *rig
	load *labtest.Load

	mu       sync.Mutex
	bought   map[string]string // the buyer, by order
	failures []error
	slowest  time.Duration
}

func (r *rig) buyers(n int) *buyers {
	b := &buyers{r: r, load: labtest.NewLoad(r), bought: map[string]string{}}
	for i := range n {
		// net/http repeats no POST that it has begun to send.
		client, name, member := &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}, fmt.Sprint("buyer", i), i
		r.Cleanup(client.CloseIdleConnections)
		b.load.Repeat(20*time.Millisecond, func(n int) error {
			b.buy(client, &member, name, fmt.Sprint(name, "-", n))
			return nil
		})
	}
	r.Cleanup(b.load.Stop)
	return b
}

// buy buys one ticket, and returns the version that has sold it.
func (b *buyers) buy(client *http.Client, member *int, buyer, order string) string {
	began := time.Now()
	var res *http.Response
	var err error
	for range 3 {
		res, err = client.Post(fmt.Sprintf("http://127.0.0.1:%d/buy/%s/%s", b.r.portBase+appPort+*member%3, buyer, order), "", nil)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			break
		}
		*member++
	}
	var body []byte
	if err == nil {
		body, err = io.ReadAll(res.Body)
		if res.Body.Close(); res.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", res.Status, body)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.slowest = max(b.slowest, time.Since(began)); err != nil {
		b.failures = append(b.failures, fmt.Errorf("%s %s: %w", began.Format(time.TimeOnly), order, err))
	} else {
		b.bought[order] = buyer
	}
	return string(body)
}

// expectVersion checks that every member's port is open and serves a version.
func (b *buyers) expectVersion(label string) {
	b.r.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	for i := range 3 {
		member := i
		if got := b.buy(client, &member, "inspector", fmt.Sprint("check-", time.Now().UnixNano())); got != label || member != i {
			b.r.Errorf("the port of m%d is closed, or answers %q instead of %q", i+1, got, label)
		}
	}
}

// checkAccounts compares the orders and the accounts with what the buyers were told.
func checkAccounts(r *rig, dataDir string, bought map[string]string) {
	type order struct {
		ID    string `grid:"id,key"`
		Buyer string `grid:"buyer"`
	}
	type account struct {
		Name  string `grid:"name,key"`
		Cents int    `grid:"cents"`
	}
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	g, err := grid.DialWith(ctx, access.AdminDialer(dataDir), access.ThisMember)
	r.must(err)
	defer g.Close()
	orders, err := grid.OpenSpace[order](ctx, g, "shop-orders")
	r.must(err)
	accounts, err := grid.OpenSpace[account](ctx, g, "shop-accounts")
	r.must(err)
	stored, balances, want := map[string]string{}, map[string]int{}, map[string]int{}
	for o, err := range orders.Query(ctx, nil) {
		r.must(err)
		stored[o.ID] = o.Buyer
	}
	for a, err := range accounts.Query(ctx, nil) {
		r.must(err)
		balances[a.Name] = a.Cents
	}
	for _, buyer := range bought {
		want[buyer] -= ticketCents
		want["till"] += ticketCents
	}
	if !maps.Equal(stored, bought) || !maps.Equal(balances, want) {
		r.Errorf("%d orders for %d purchases; the accounts are %v, want %v", len(stored), len(bought), balances, want)
	}
}
