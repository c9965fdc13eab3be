package decimals

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

const benchEntries = 10_000

// benchField is a price as integer cents or as a decimal. The benchmarks time the state machine alone, where
// the difference is largest.
type benchField struct {
	space.Field
	price func(cents int) any
}

var benchFields = []benchField{
	{space.Field{Path: "price", Type: predicate.Int}, func(cents int) any { return cents }},
	{space.Field{Path: "price", Type: predicate.Decimal, Precision: 18, Scale: 2}, func(cents int) any { return fmt.Sprintf("%d.%02d", cents/100, cents%100) }},
}

func encode(b *testing.B, v any) []byte {
	b.Helper()
	encoded, err := msgp.AppendValue(nil, v)
	if err != nil {
		b.Fatal(err)
	}
	return encoded
}

func apply(b *testing.B, p *space.Partition, c *space.Command) {
	if reply, err := space.DecodeReply(p.Apply(1, c)); err != nil || reply.Err() != nil {
		b.Fatal(err, reply.Err())
	}
}

// eachField runs a benchmark on a filled partition for each kind of price, of 7 and of 18 digits.
func eachField(b *testing.B, indexes []space.Index, run func(*testing.B, *space.Partition, *space.Definition, func(cents int) any)) {
	for _, base := range []int{1e6, 1e17} {
		for _, f := range benchFields {
			b.Run(fmt.Sprintf("%d digits/%s", len(strconv.Itoa(base)), f.Type), func(b *testing.B) {
				def := &space.Definition{ID: 1, Name: "prices", Shape: space.ShapeFields, Indexes: indexes, Fields: []space.Field{f.Field}}
				p, price := space.New(0, space.History{1}), func(cents int) any { return f.price(base + cents) }
				apply(b, p, new(space.LevelCommand(space.NewestLevel)))
				apply(b, p, new(space.DefineCommand(def)))
				for i := range benchEntries {
					value := encode(b, map[string]any{"id": i, "name": "a ticket", "price": price(i * 7919 % benchEntries)})
					apply(b, p, &space.Command{Ops: []space.Op{{Code: space.OpWrite, Space: 1, Kind: space.KindFields, Key: fmt.Append(nil, i), Value: value}}})
				}
				run(b, p, def, price)
			})
		}
	}
}

func BenchmarkAdd(b *testing.B) {
	eachField(b, nil, func(b *testing.B, p *space.Partition, def *space.Definition, price func(int) any) {
		m := space.Mutation{Code: space.MutAdd, Field: "price", Arg: encode(b, 5), Min: encode(b, price(0))}
		if def.HasDecimals() {
			m.Arg = encode(b, "0.05")
		}
		c := space.Command{Ops: []space.Op{{Code: space.OpChange, Space: 1, Key: []byte("7"), Mutations: []space.Mutation{m}}}}
		if _, err := def.ConformDecimals(&c.Ops[0]); err != nil {
			b.Fatal(err)
		}
		for i := 1; b.Loop(); i++ {
			if apply(b, p, &c); i%1024 == 0 {
				apply(b, p, new(space.TrimCommand(space.Trim{Floor: p.Changelog().Last()})))
			}
		}
	})
}

// BenchmarkIndexedRange finds 100 of 10,000 entries.
func BenchmarkIndexedRange(b *testing.B) {
	eachField(b, []space.Index{{Name: "price", Fields: []string{"price"}, Ordered: true}}, func(b *testing.B, p *space.Partition, def *space.Definition, price func(int) any) {
		between, err := predicate.Parse("price >= ? and price < ?", price(5000), price(5100))
		if err == nil {
			between, err = def.BindCondition(between)
		}
		if err != nil {
			b.Fatal(err)
		}
		condition, found := between.Append(nil), []space.Entry(nil)
		for b.Loop() {
			if found, _, _ = p.Match(found[:0], 1, nil, condition, 0, benchEntries, 1<<20, false); len(found) != 100 {
				b.Fatalf("found %d", len(found))
			}
		}
	})
}

// BenchmarkSum adds 10,000 entries.
func BenchmarkSum(b *testing.B) {
	eachField(b, nil, func(b *testing.B, p *space.Partition, def *space.Definition, _ func(int) any) {
		spec := aggregate.Spec{Columns: []aggregate.Column{aggregate.Sum("price")}}
		spec.Bind(def)
		for b.Loop() {
			sum, err := aggregate.New(&spec)
			p.Scan(1, 0, func(e space.Entry) bool {
				err = sum.Add(e.Key, e.Value)
				return err == nil
			})
			if err != nil {
				b.Fatal(err)
			}
		}
	})
}
