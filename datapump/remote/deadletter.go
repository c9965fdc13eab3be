package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// List implements datapump.DeadLetters.
func (s *Sink) List(ctx context.Context, after datapump.LetterID, limit int) ([]datapump.Letter, error) {
	conn, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	items, err := conn.Stream(ctx, callList, binary.AppendUvarint(appendLetterID(nil, after), uint64(max(limit, 0))))
	if err != nil {
		return nil, s.classifyError(err)
	}
	defer func() { _ = items.Close() }() // the stream has ended, or the remaining items are not needed
	var letters []datapump.Letter
	for {
		item, err := items.Recv(ctx)
		if errors.Is(err, io.EOF) {
			return letters, nil
		}
		if err != nil {
			return nil, s.classifyError(err)
		}
		l, err := parseItem(item)
		if err != nil {
			return nil, err
		}
		letters = append(letters, l)
	}
}

// Replay implements datapump.DeadLetters.
func (s *Sink) Replay(ctx context.Context, id datapump.LetterID) error {
	return s.settle(ctx, callReplay, id)
}

// Drop implements datapump.DeadLetters.
func (s *Sink) Drop(ctx context.Context, id datapump.LetterID) error {
	return s.settle(ctx, callDrop, id)
}

func (s *Sink) settle(ctx context.Context, kind uint8, id datapump.LetterID) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	_, err = s.roundTrip(ctx, conn, kind, appendLetterID(nil, id))
	return err
}

// appendItem writes a letter as an item of a list.
func appendItem(dst []byte, l *datapump.Letter) []byte {
	return appendLetter(binary.AppendUvarint(dst, uint64(l.Partition)), &l.DeadLetter)
}

func parseItem(b []byte) (datapump.Letter, error) {
	p := wire.NewParser(b)
	l := datapump.Letter{Partition: parsePartition(p), DeadLetter: parseLetter(p)}
	return l, p.End()
}

// listPage is how many letters the far sink is asked for at a time: each may be of
// some megabytes.
const listPage = 8

// sendLetters hands at most limit letters on, page by page.
func sendLetters(ctx context.Context, from datapump.DeadLetters, after datapump.LetterID, limit uint64, send func([]byte) error) error {
	for limit > 0 {
		page, err := from.List(ctx, after, int(min(limit, listPage)))
		if err != nil || len(page) == 0 {
			return err
		}
		for i := range page {
			if err := send(appendItem(nil, &page[i])); err != nil {
				return err
			}
		}
		after, limit = page[len(page)-1].ID(), limit-uint64(len(page))
	}
	return nil
}
