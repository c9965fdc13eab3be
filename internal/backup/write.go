package backup

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// Write writes the given spaces of a snapshot to w. account is the grid's metadata, as a store keeps it.
// Write blocks as w does. After an error the stream has no end, and Restore refuses it.
func Write(ctx context.Context, w io.Writer, s *snapshot.Snapshot, account []byte, spaces []space.ID) error {
	parts, err := s.Describe(ctx, spaces...)
	if err != nil {
		return err
	}
	now := time.Now().UTC()
	head, err := json.Marshal(header{Moment: now.Format(time.RFC3339) + "/" + rand.Text()[:8], Taken: now, Partitions: len(parts), Account: account})
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	out := &frameWriter{w: bufio.NewWriter(w)}
	version := format
	switch level := s.Level(); {
	case level >= space.LevelSharedCalls:
		version, out.claims = formatClaims, true
	case level >= space.LevelStructures:
		version = formatStructures
	}
	_, out.err = fmt.Fprintf(out.w, "%s%c\n", magic, version)
	out.frame(frameHeader, head)
	for i := range parts {
		if err := out.partition(ctx, s, &parts[i]); err != nil {
			return err
		}
	}
	if out.frame(frameEnd, nil); out.err != nil {
		return out.err
	}
	return out.w.Flush()
}

// frameWriter writes frames, and keeps the first error.
type frameWriter struct {
	w     *bufio.Writer
	chain frameChain
	buf   []byte
	err   error
	// claims says that the format has them.
	claims bool
}

func (f *frameWriter) frame(kind byte, content []byte) {
	if f.err == nil {
		f.err = f.chain.write(f.w, kind, content)
	}
}

func (f *frameWriter) partition(ctx context.Context, s *snapshot.Snapshot, part *snapshot.Part) error {
	h := partitionHeader{part.Partition, part.Position.History, part.Position.Seq, part.Epoch, part.Clock, part.Zero}
	if n := len(part.Included); n > 0 {
		// The content skips the changes between the cut and these, so it is no position of the old
		// history. A sink that stands at the same seq must not take it for its own.
		h.Seq = part.Included[n-1]
		rand.Read(h.History[:])
	}
	head, err := binary.Append(nil, binary.LittleEndian, &h)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	f.frame(framePartition, head)
	for _, encoded := range part.Definitions {
		def, err := space.DecodeDefinition(encoded)
		if err != nil {
			return err
		}
		f.frame(frameSpace, encoded)
		if err := f.content(ctx, s, part, def.ID); err != nil {
			return err
		}
	}
	return f.err
}

// content writes the entries of a space in a partition, and then its claims.
func (f *frameWriter) content(ctx context.Context, s *snapshot.Snapshot, part *snapshot.Part, id space.ID) error {
	hidden := len(part.Included) > 0 // a scan does not show the delays of included transactions
	for page, err := range s.Scan(ctx, snapshot.Query{Space: id, Archive: true, Hidden: true}, part.Partition) {
		if err != nil {
			return err
		}
		if err := f.page(ctx, s, id, page); err != nil {
			return err
		}
		hidden = hidden || slices.ContainsFunc(page, func(e space.Entry) bool { return e.Claimed })
	}
	if !hidden || !f.claims {
		return nil
	}
	return s.Claims(ctx, id, part.Partition, func(claims []byte) { f.frame(frameClaims, claims) })
}

// page writes the elements of the structures in a page, and its entries.
func (f *frameWriter) page(ctx context.Context, s *snapshot.Snapshot, id space.ID, page []space.Entry) error {
	f.buf = f.buf[:0]
	var elements []byte
	err := s.Expand(ctx, id, page, func(e *space.Entry) error {
		f.buf = space.AppendEntry(f.buf, e)
		return nil
	}, func(root *space.Entry, xs []structure.Element) error {
		for _, x := range xs {
			c := space.Change{Op: space.ElementPut, Kind: root.Kind, Order: root.Order, Element: x.ID, Value: x.Value}
			if elements = c.Append(elements); len(elements) >= elementFrameBytes {
				f.frame(frameElements, elements)
				elements = elements[:0]
			}
		}
		return f.err
	})
	if len(elements) > 0 {
		f.frame(frameElements, elements)
	}
	f.frame(frameEntries, f.buf)
	return cmp.Or(err, f.err)
}
