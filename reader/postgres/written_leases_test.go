package postgres_test

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

func TestATableThatWaitsTakesNoLease(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (id text PRIMARY KEY, n int); CREATE TABLE accepted (LIKE t INCLUDING ALL); CREATE TABLE plain (LIKE t INCLUDING ALL)")
	s.read("{table: t, owner: grid, wait: true}, {table: accepted, owner: grid, wait: true, accept: [accepted_pkey]}, {table: plain, owner: grid, constraints: true}")
	o := &owned{shop: s, name: "t"}
	leased := o.entry("l", `{"id":"l","n":1}`)
	leased.Lease = time.Hour
	write := func(name string) error {
		return o.g.Transact(o.bounded(), func(tx *grid.Tx) error { return tx.Write(name, leased) })
	}
	o.wantError(write("t"), grid.ErrCheck, "t_pkey", "cannot have a lease")
	o.must(write("accepted"))
	o.must(write("plain"))

	o.write("k", `{"id":"k","n":1}`)
	_, err := o.g.Renew(o.bounded(), "t", []byte("k"), time.Hour)
	o.wantError(err, grid.ErrCheck, "t_pkey")
	b := o.g.NewBatch()
	at := b.Do(space.Op{
		Code: space.OpChange, Space: o.definition("t").ID, Key: []byte("c"), Kind: space.KindFields, Flags: space.FlagCreate, Lease: time.Hour,
		Mutations: []space.Mutation{{Code: space.MutSet, Field: "n", Arg: []byte{1}}},
	})
	_ = o.g.Run(o.bounded(), b) // the result has the error
	_, err = b.Result(at)
	o.wantError(err, grid.ErrCheck, "t_pkey")

	o.do(space.Op{Code: space.OpNack, Key: []byte("k"), Token: o.claim("k"), Lease: time.Hour})
	o.wantNoDeadLetters()
	o.wantRow("SELECT string_agg(id, ' ') FROM t", "k")
}

func TestInsertsWaitUnderADefaultLease(t *testing.T) {
	t.Parallel()
	g := openSingle(t)
	if _, err := g.CreateSpace(t.Context(), space.Definition{Name: "t", Key: "id", Lease: 50 * time.Millisecond}); err != nil {
		t.Fatal(err)
	}
	o := newWritten(t, g, postgres.Shared.Server(t).NewDatabase(t), "CREATE TABLE t (id text PRIMARY KEY, n int)", "{table: t, owner: grid, wait: true}")
	type row struct {
		ID string `grid:"id,key"`
		N  int    `grid:"n"`
	}
	rows := spaceOf[row](o.shop, "t")
	_, err := rows.Insert(o.bounded(), &row{"l", 1})
	o.must(err)
	o.eventually("the end of the lease", func() bool { return o.absent("l") })
	_, err = rows.Insert(o.bounded(), &row{"l", 2})
	o.wantError(err, grid.ErrDuplicate, "primary key")
	o.flush()
	if reasons := o.dropLetters(); reasons != "" {
		t.Errorf("there are dead letters: %s", reasons)
	}
}
