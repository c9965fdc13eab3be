package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/table"
)

// check is a dry run of the import. It takes every row that can be read twice through the
// steps of the real run except the write, so that a file is refused before any of it is
// written. Of a pipe those are the rows that were kept to infer the types. JSON is checked
// only if duplicate keys are to be refused.
func (im *importer) check(ctx context.Context, in *importInput) error {
	unique := im.flags.duplicates == duplicatesRefuse
	if !unique && (im.rows.table == nil || im.flags.skipBad) {
		return nil
	}
	rows, err := im.rows.replay(in, im.flags)
	if err != nil {
		return err
	}
	dry := importer{def: im.def, missing: im.missing, rows: rows, keySpec: im.keySpec, keys: im.keys}
	finder := &duplicateFinder{limit: keyBufferBytes}
	defer finder.close()
	for ctx.Err() == nil {
		l, generated, err := dry.next()
		_, bad := errors.AsType[*table.RowError](err)
		switch {
		case errors.Is(err, io.EOF):
			im.def = dry.def
			return refuseDuplicates(finder)
		case bad && im.flags.skipBad:
		case err != nil:
			return fmt.Errorf("%w; nothing is written", advise(err, &im.def, im.types))
		case unique && !generated && !l.continues():
			finder.add(l.key, rows.row)
		}
	}
	return fmt.Errorf("%w; nothing is written", ctx.Err())
}

// refuseDuplicates fails if a finder has seen a key twice.
func refuseDuplicates(finder *duplicateFinder) error {
	report, err := finder.finish()
	switch {
	case err != nil:
		return fmt.Errorf("%w; nothing is written", err)
	case report.rows > 0:
		return fmt.Errorf("%s; nothing is written (--key a,b makes a key of several fields)", report)
	}
	return nil
}

// replay returns a second reader of the rows that can be read twice, with the same columns.
func (r *rowReader) replay(in *importInput, f *importFlags) (*rowReader, error) {
	if in.seekable == nil {
		kept := append(slices.Clone(r.kept), keptRow{err: io.EOF})
		return &rowReader{table: r.table, columns: r.columns, kept: kept, absent: make([]cellCount, len(r.absent))}, nil
	}
	again, err := newRowReader(in.reread(), in.path, f)
	if err != nil {
		return nil, err
	}
	again.columns, again.def = r.columns, r.def
	return again, nil
}
