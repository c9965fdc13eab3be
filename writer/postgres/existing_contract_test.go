//go:build proof

package postgres_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// The writer keeps the contract of a sink with existing tables, if they mirror their spaces.
func TestContractWithExistingTables(t *testing.T) {
	t.Parallel()
	sinktest.Run(t, func(t *testing.T) sinktest.Opened {
		dsn := shared.Server(t).NewDatabase(t)
		d, cfg := look(t, dsn), postgres.Config{DSN: postgres.DSN(dsn), Partitions: 1}
		names := []string{"space-1_3", "space-2_3", "space-3_3", "space-1_4", "space-2_4", "space-3_4", "jobs_4"}
		var late []datapump.Fence
		if strings.Contains(t.Name(), "poison") { // the only check with further partitions
			late = []datapump.Fence{
				{Partition: 4, History: space.History{4}}, {Partition: 5, History: space.History{5}}, // either may begin after the other has written
				{Partition: 14, History: space.History{14}}, {Partition: 15, History: space.History{5}},
			}
			names = append(names, "space-1_5", "space-2_5", "space-3_5", "space-1_14", "space-1_15", "space-2_15", "space-3_15")
		}
		for _, name := range names {
			m := postgres.Mapping{Space: name, Table: name, Existing: true, DeleteOn: []string{"all"}}
			for _, column := range []string{"value", "kind", "version", "order", "deadline", "attempts"} {
				m.Columns = append(m.Columns, postgres.Column{Name: column, From: "$" + column})
			}
			cfg.Mappings = append(cfg.Mappings, m)
			d.exec(fmt.Sprintf(`CREATE TABLE %q (key varchar(20) PRIMARY KEY, value bytea, kind int, version bigint, "order" bigint, deadline bigint, attempts int)`, name))
		}
		// A partition that begins when the tables have rows gets a snapshot, which the suite does not expect.
		for _, f := range late {
			if _, err := open(t, cfg).Fence(t.Context(), f); err != nil {
				t.Fatal(err)
			}
		}
		var again func() sinktest.Opened
		again = func() sinktest.Opened {
			w := open(t, cfg)
			return sinktest.Opened{Sink: tablePerPartition{w}, Read: d.existingContent, Reopen: func() sinktest.Opened {
				w.Close()
				return again()
			}}
		}
		return again()
	})
}

// tablePerPartition appends the partition to the name of each space. The suite uses the same keys in
// several partitions, which a grid never does, so each partition needs tables of its own.
type tablePerPartition struct{ *postgres.Writer }

func renamed(def space.Definition, p space.PartitionID) *space.Definition {
	def.Name = fmt.Sprint(def.Name, "_", p)
	return &def
}

func (w tablePerPartition) Apply(ctx context.Context, b *datapump.Batch) error {
	sections := slices.Clone(b.Sections)
	for i := range sections {
		x := &sections[i]
		x.Changes = slices.Clone(x.Changes)
		for j, c := range x.Changes {
			if c.Op == space.Defined {
				def, _ := space.DecodeDefinition(c.Value)
				x.Changes[j].Value = space.AppendDefinition(nil, renamed(def, x.Partition))
			}
		}
	}
	return w.Writer.Apply(ctx, &datapump.Batch{Sections: sections})
}

func (w tablePerPartition) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	r, err := w.Writer.BeginResync(ctx, to)
	return renamingResync{r, to.Partition}, err
}

type renamingResync struct {
	datapump.Resync
	partition space.PartitionID
}

func (r renamingResync) Write(ctx context.Context, def *space.Definition, entries []space.Entry) error {
	return r.Resync.Write(ctx, renamed(*def, r.partition), entries)
}

// existingContent reads a partition from the tables of TestContractWithExistingTables.
func (d *database) existingContent(p space.PartitionID) (sinktest.Content, space.Position) {
	c, at := d.content("test", p)
	if c.Len() > 0 {
		d.t.Fatal("the table entry has rows")
	}
	for id, sp := range c {
		def, _ := space.DecodeDefinition([]byte(sp.Definition))
		rows, err := d.conn.Query(d.t.Context(), fmt.Sprintf(`SELECT convert_to(key, 'UTF8'), value, kind, version, "order", deadline, attempts FROM %q`, def.Name))
		for err == nil && rows.Next() {
			var e space.Entry
			err = rows.Scan(&e.Key, &e.Value, &e.Kind, &e.Version, &e.Order, &e.Deadline, &e.Attempts)
			c.Put(id, e)
		}
		if err != nil || rows.Err() != nil {
			d.t.Fatal(err, rows.Err())
		}
		def.Name, _, _ = strings.Cut(def.Name, "_")
		c.Define(&def)
	}
	return c, at
}
