//go:build proof

package pgoracle

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
)

const (
	// otherSpace is written beside the tables, by no sink. otherKeys reach all partitions.
	otherSpace = "other"
	otherKeys  = 24
)

// client is an application of the grid.
type client struct {
	*Schema
	ctx context.Context
	g   *grid.Grid
}

func goValue(v Value) any {
	text, quoted := v.Unquoted()
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return at
	}
	if n, err := strconv.Atoi(text); err == nil && !quoted {
		return n
	}
	switch v {
	case Null:
		return nil
	case "true", "false":
		return v == "true"
	}
	return text
}

func encoded(w *Write) []byte {
	fields := map[string]any{}
	for name, v := range w.Set {
		fields[name] = goValue(v)
	}
	value, _ := grid.Marshal(fields) // these types always encode
	return value
}

func changeParts(w *Write) (parts []grid.ChangePart) {
	for name, v := range w.Set {
		parts = append(parts, grid.Set(name, goValue(v)))
	}
	for name, v := range w.Add {
		n, _ := strconv.Atoi(string(v)) // only numbers are added
		parts = append(parts, grid.Add(name, n))
	}
	return parts
}

// commit sends a single write as a plain operation, and several as a transaction. Every other of those also writes another space.
func (c *client) commit(t Transaction) error {
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	if len(t) == 1 {
		return c.writeAlone(ctx, &t[0])
	}
	return c.g.Transact(ctx, func(tx *grid.Tx) error {
		if len(t)%2 == 0 {
			if err := tx.Write(otherSpace, grid.Entry{Key: []byte(t[0].Key.ID), Value: []byte("x")}); err != nil {
				return err
			}
		}
		for i := range t {
			w := t[i]
			w.Key.ID = string(c.EntryKey(w.Key))
			if err := writeIn(tx, c.Space(w.Key.Table), &w); err != nil {
				return err
			}
		}
		return nil
	})
}

func writeIn(tx *grid.Tx, name string, w *Write) (err error) {
	key := []byte(w.Key.ID)
	switch w.Kind {
	case Update:
		_, err = tx.Change(name, key, changeParts(w)...)
	case Delete:
		_, err = tx.Delete(name, key)
	case Take:
		_, err = tx.Take(name, key)
	case Insert:
		if _, err = tx.Read(name, key); !errors.Is(err, grid.ErrNotFound) {
			return errors.Join(err, grid.ErrExists)
		}
		fallthrough
	case Put, Replace:
		err = tx.Write(name, grid.Entry{Key: key, Value: encoded(w), Kind: grid.Fields})
	}
	return err
}

func (c *client) writeAlone(ctx context.Context, w *Write) error {
	name := c.Space(w.Key.Table)
	if w.Kind == Update {
		_, err := c.g.Change(ctx, name, c.EntryKey(w.Key), changeParts(w)...)
		return err
	}
	def, err := c.g.Describe(ctx, name)
	if err != nil {
		return err
	}
	op := space.Op{Code: space.OpWrite, Space: def.ID, Key: c.EntryKey(w.Key), Kind: space.KindFields, Value: encoded(w)}
	switch w.Kind {
	case Insert:
		op.Mode = space.ModeInsert
	case Delete:
		op = space.Op{Code: space.OpTake, Space: def.ID, Key: op.Key}
	case Take:
		op = space.Op{Code: space.OpTake, Space: def.ID, Key: op.Key, Flags: space.FlagReturn}
	case Put, Replace, Update:
	}
	b := c.g.NewBatch()
	b.Do(op)
	if err := c.g.Run(ctx, b); err != nil {
		return err
	}
	_, err = b.Result(0)
	return err
}

// writeOtherSpace sends a command to every partition.
func (c *client) writeOtherSpace() error {
	def, err := c.g.Describe(c.ctx, otherSpace)
	if err != nil {
		return err
	}
	b := c.g.NewBatch()
	for i := range otherKeys {
		b.Set(def.ID, []byte(strconv.Itoa(i)), []byte("x"))
	}
	return c.g.Run(c.ctx, b)
}

// lookUp reads all keys of the tables that load on a miss.
func (c *client) lookUp() error {
	b := c.g.NewBatch()
	var reads []int
	for _, t := range c.Tables {
		def, err := c.g.Describe(c.ctx, c.Space(t.Name))
		if err != nil {
			return err
		}
		for _, k := range t.Keys() {
			reads = append(reads, b.Get(def.ID, []byte(k.ID)))
		}
	}
	if err := c.g.Run(c.ctx, b); err != nil {
		return err
	}
	for _, at := range reads {
		if _, err := b.Result(at); err != nil && !errors.Is(err, grid.ErrNotFound) {
			return err
		}
	}
	return nil
}

// entries returns those in memory.
func (c *client) entries(tables ...*Table) (Rows, error) {
	all := Rows{}
	for _, t := range tables {
		def, err := c.g.Describe(c.ctx, c.Space(t.Name))
		var from grid.Bookmark
		for done := false; !done && err == nil; {
			var page []grid.Entry
			page, from, done, err = c.g.Page(c.ctx, def.ID, from, 4*keysPerTable)
			for _, e := range page {
				var fields map[string]any
				err = errors.Join(err, grid.Unmarshal(e.Value, &fields))
				all[Key{t.Name, string(e.Key)}] = rowOf(fields)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (c *client) letters() ([]grid.DeadLetter, error) {
	return c.g.DeadLetters(c.ctx, c.Name(), grid.DeadLetterID{}, 1000)
}

func (c *client) keyOf(l *grid.DeadLetter) Key {
	return Key{strings.TrimPrefix(l.Space, c.Space("")), string(l.Key)}
}

// takeJobs removes the jobs of rejected transactions, and adds their reasons to jobs.
func (c *client) takeJobs(jobs map[Key]string) error {
	for _, t := range c.Tables {
		queue := rejected.Queue(c.Space(t.Name)).Name
		for {
			entries, err := c.g.TakeMatch(c.ctx, queue, grid.Template{}, grid.TakeOptions{})
			if errors.Is(err, grid.ErrNotFound) || err == nil && len(entries) == 0 {
				break
			}
			if err != nil {
				return err
			}
			job, err := rejected.Decode(entries[0].Value)
			if err != nil {
				return err
			}
			for _, w := range job.Writes {
				jobs[Key{strings.TrimPrefix(w.Space, c.Space("")), string(w.Key)}] = job.Reason
			}
		}
	}
	return nil
}
