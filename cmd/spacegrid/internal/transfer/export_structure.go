package transfer

import (
	"bufio"
	"context"
	"fmt"
	"io"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// A structure is a line for its entry, followed by lines of its elements:
//
//	{"$key":"jobs","$structure":"list","length":2}
//	{"$key":"jobs","$structure":"list","elements":[{"id":"8000000000000001","value":"a"},…]}
const (
	lineStructure = "$structure"

	// A line has at most lineElements elements, and beyond one at most lineElementBytes of them.
	lineElements     = 1000
	lineElementBytes = 256 << 10
)

// exporter writes the entries of a space as lines.
type exporter struct {
	g        *grid.Grid
	def      *space.Definition
	values   bool // without keys
	w        *bufio.Writer
	progress *cli.Progress
	rows     int
	jobs     hiddenJobs
}

// export writes the entries of a space, a line each, and the elements of its structures.
func (a *app) export(ctx context.Context, x exporter, out io.Writer, consistent bool) error {
	x.w, x.progress = bufio.NewWriter(out), a.NewProgress(0, func() int64 { return 0 })
	x.openJobs(ctx)
	var err error
	// A query knows the rules for the spaces of readers, and eventual ones have neither structures nor claims.
	if consistent && jobs.Supported(x.g) && x.def.Mode != space.Eventual && x.def.Source.Number == 0 {
		err = x.fromSnapshot(ctx)
	} else {
		err = x.fromQuery(ctx, consistent)
	}
	if err != nil {
		return err
	}
	x.progress.End(x.rows)
	x.tellOfJobs()
	return x.w.Flush()
}

// fromSnapshot reads entries, hidden ones included, and elements of one moment.
func (x *exporter) fromSnapshot(ctx context.Context) error {
	s, err := cluster.NewSnapshots(engine.Router(x.g), nil).Take(ctx, x.def.ID)
	if err != nil {
		return err
	}
	defer s.Release()
	entry := func(e *space.Entry) error { return x.entry(&grid.Entry{Key: e.Key, Kind: e.Kind, Value: e.Value}) }
	elements := func(root *space.Entry, page []structure.Element) error { return x.elements(root.Key, root.Kind, page) }
	parts, err := s.Describe(ctx)
	if err != nil {
		return err
	}
	for page, err := range s.Scan(ctx, snapshot.Query{Space: x.def.ID, Archive: x.def.Archives(), Hidden: true}) {
		visible, hidden := splitHidden(x.def, parts, page)
		if err == nil {
			err = s.Expand(ctx, x.def.ID, visible, entry, elements)
		}
		if err == nil {
			err = x.claimed(ctx, hidden)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// splitHidden separates the claimed entries of a page from the visible ones, and drops those whose lease had ended.
// parts are all partitions of the snapshot, in order.
func splitHidden(def *space.Definition, parts []snapshot.Part, page []space.Entry) (visible []space.Entry, hidden []jobs.Hidden) {
	for _, e := range page {
		switch {
		case e.Claimed:
			hidden = append(hidden, jobs.Hidden{Entry: e})
		case e.Deadline == space.Never || e.Deadline > parts[def.PartitionOf(e.Key, len(parts))].Clock:
			visible = append(visible, e)
		}
	}
	return visible, hidden
}

// fromQuery reads the visible entries by a query. It lists the hidden ones before and after that, so that it also gets
// those which are claimed or released meanwhile.
func (x *exporter) fromQuery(ctx context.Context, consistent bool) error {
	done := map[string]bool{}
	if err := x.listed(ctx, done); err != nil {
		return err
	}
	for e, err := range x.g.Query(ctx, x.def.Name, nil, grid.QueryOptions{AllowScan: true, Archive: x.def.Archives(), Consistent: consistent}) {
		switch {
		case err != nil, done[string(e.Key)]:
		case e.Kind.IsStructure():
			err = x.current(ctx, &e)
		default:
			err = x.entry(&e)
		}
		if err != nil {
			return err
		}
		if x.def.MaxAttempts > 0 { // only for a queue is it worth the memory to avoid a second line
			done[string(e.Key)] = true
		}
	}
	return x.listed(ctx, done)
}

// current writes a structure as it is now, which may differ from what its entry has said.
func (x *exporter) current(ctx context.Context, e *grid.Entry) error {
	kind := structure.Kind(e.Kind)
	r, err := cli.ReadStructure(ctx, x.g, x.def.ID, e.Key, &structure.Dump{Kind: kind})
	if err != nil {
		return fmt.Errorf("the %s %q: %w", kind, e.Key, err)
	}
	if !r.Existed {
		return nil
	}
	root, _ := structure.ParseRoot(kind, e.Value)
	root.Len, root.Elements = r.Len, len(r.Elements)
	e.Value = root.Append(nil, kind)
	if err := x.entry(e); err != nil {
		return err
	}
	return x.elements(e.Key, e.Kind, r.Elements)
}

func (x *exporter) entry(e *grid.Entry) (err error) {
	var line []byte
	switch {
	case e.Kind.IsStructure():
		line = append(x.beginLine(e.Key), structjson.AppendRoot(nil, e.Kind, e.Value)[1:]...)
	case x.values:
		line, err = appendValue(nil, e)
	default:
		line, err = appendLine(nil, x.def.Key, e)
	}
	if err != nil {
		return err
	}
	return x.line(line)
}

// line writes the line of an entry.
func (x *exporter) line(line []byte) error {
	x.rows++
	x.progress.At(x.rows)
	_, err := x.w.Write(append(line, '\n'))
	return err
}

func (x *exporter) elements(key []byte, kind space.Kind, elements []structure.Element) error {
	for len(elements) > 0 {
		n := 1
		for size := elementBytes(elements[0]); n < min(len(elements), lineElements); n++ {
			if size += elementBytes(elements[n]); size > lineElementBytes {
				break
			}
		}
		line := fmt.Appendf(x.beginLine(key), `%q:%q,"elements":`, lineStructure, structjson.Name(kind))
		if _, err := x.w.Write(append(structjson.AppendElements(line, kind, elements[:n]), "}\n"...)); err != nil {
			return err
		}
		elements = elements[n:]
	}
	return nil
}

func elementBytes(x structure.Element) int { return len(x.ID) + len(x.Value) }

func (x *exporter) beginLine(key []byte) []byte {
	if x.values {
		return []byte("{")
	}
	line, _ := msgp.AppendJSON([]byte(`{"`+lineKey+`":`), msgp.AppendString(nil, key)) // every key has JSON
	return append(line, ',')
}
