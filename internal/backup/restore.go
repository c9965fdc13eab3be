package backup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const (
	// clocksFormat is the first byte of the record store.MetaClocks.
	clocksFormat = 1
	// defaultSortBytes is how much of a space is sorted and written at a time. An entry counts with entryBytes beside its
	// encoded form.
	defaultSortBytes = 64 << 20
	entryBytes       = 128
	// sorters is the number of those parts that are sorted and written while the next one is read.
	sorters = 2
)

// Restore reads a backup into an empty store. With a member's name, the store waits at its start for
// the other members that the grid had; without one, it starts with any members. After an error, discard
// the store.
func Restore(ctx context.Context, r io.Reader, s *store.Store, member string) error {
	x := restorer{store: s, member: member, sortBytes: defaultSortBytes}
	if err := x.read(ctx, r); err != nil {
		return err
	}
	account, err := x.account.restored(member, x.header.Moment, paused)
	if err == nil {
		err = s.SetMeta(store.MetaClocks, x.clocks)
	}
	if err == nil {
		err = LeaveClaims(s, x.positions, EncodeClaims(x.claims))
	}
	if err != nil {
		return err
	}
	return s.SetMeta(store.MetaCluster, account) // last, because no member starts from a store without it
}

// AppendClock adds the zero point of a partition's clock to the record store.MetaClocks, which may be empty so far. The first
// leader moves the clock on from there, so leases run while the members start.
func AppendClock(record []byte, p space.PartitionID, epoch space.Epoch, zero int64) []byte {
	if len(record) == 0 {
		record = append(record, clocksFormat)
	}
	record = binary.LittleEndian.AppendUint16(record, uint16(p))
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(record, uint64(epoch)), uint64(zero))
}

// Load reads the partitions of a backup into an empty store, and returns its account without writing it.
func Load(ctx context.Context, r io.Reader, s *store.Store) (*Account, error) {
	account, _, err := LoadSorting(ctx, r, s, defaultSortBytes)
	return account, err
}

// LoadSorting is Load with about three times sortBytes of memory. It also returns the claims of each partition.
func LoadSorting(ctx context.Context, r io.Reader, s *store.Store, sortBytes int) (*Account, []ClaimSet, error) {
	x := restorer{store: s, sortBytes: sortBytes}
	err := x.read(ctx, r)
	return x.account, x.claims, err
}

// Unfinished is the account of a store while a backup is restored into it. It names no cluster.
const Unfinished = "{}"

// Discard marks a store as Unfinished, and removes its partitions.
func Discard(s *store.Store) error {
	if err := s.SetMeta(store.MetaCluster, []byte(Unfinished)); err != nil {
		return err
	}
	n, err := s.Snapshot()
	if err != nil {
		return err
	}
	var partitions []space.PartitionID
	err = errors.Join(n.Marks(func(p space.PartitionID, _ store.Mark) error {
		partitions = append(partitions, p)
		return nil
	}), n.Close())
	for i := 0; err == nil && i < len(partitions); i++ {
		err = s.Update(func(tx *store.Tx) error { return tx.Drop(partitions[i]) })
	}
	return err
}

// Check reads a backup to its end, and checks the checksums of its frames.
func Check(r io.Reader) error {
	var chain frameChain
	err := readMagic(r)
	for kind := byte(0); err == nil && kind != frameEnd; {
		kind, _, err = chain.read(r)
	}
	return err
}

// restorer writes the frames of a backup into a store.
type restorer struct {
	store   *store.Store
	chain   frameChain
	header  header
	member  string
	account *Account
	clocks  []byte

	// By partition.
	positions []space.Position
	claims    []ClaimSet

	partitions int          // begun so far; the last is the current one
	space      *store.Space // the current one, or nil

	unsorted      []space.Entry // of that space, not written yet
	unsortedBytes int
	sortBytes     int
	filling       *errgroup.Group
}

func (x *restorer) read(ctx context.Context, r io.Reader) error {
	x.filling, ctx = errgroup.WithContext(ctx)
	x.filling.SetLimit(sorters)
	err := x.readFrames(ctx, r)
	return cmp.Or(x.filling.Wait(), err)
}

func (x *restorer) readFrames(ctx context.Context, r io.Reader) error {
	in := bufio.NewReader(r)
	if err := readMagic(in); err != nil {
		return err
	}
	for ctx.Err() == nil {
		kind, content, err := x.chain.read(in)
		if err == nil && kind != frameEntries && kind != frameElements {
			err = x.flush(ctx)
		}
		switch {
		case err != nil:
			return err
		case (kind == frameHeader) != (x.account == nil):
			return damaged("frames are out of order")
		case kind == frameHeader:
			err = x.begin(content)
		case kind == framePartition:
			err = x.partition(content)
		case kind == frameSpace:
			err = x.define(content)
		case kind == frameEntries:
			err = x.entries(ctx, content)
		case kind == frameElements:
			err = x.elements(content)
		case kind == frameClaims:
			err = x.addClaims(content)
		case kind == frameEnd:
			return x.end(in)
		default:
			err = damaged("frame %d is unknown", kind)
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func readMagic(in io.Reader) error {
	var line [len(magic) + 2]byte
	switch n, err := io.ReadFull(in, line[:]); {
	case string(line[:min(n, len(magic))]) != magic[:min(n, len(magic))]:
		return errors.New("backup: this is not a backup (make one with spacegrid store snapshot --cluster)")
	case err != nil:
		return cutShort(err)
	case line[len(magic)] < format || line[len(magic)] > formatClaims || line[len(magic)+1] != '\n':
		return fmt.Errorf("backup: %w: the backup has format %q, and this program reads up to %q", store.ErrNewerFormat, line[len(magic)], formatClaims)
	}
	return nil
}

func (x *restorer) begin(content []byte) (err error) {
	if json.Unmarshal(content, &x.header) != nil {
		return damaged("the header does not read")
	}
	if x.account, err = ParseAccount(x.header.Account); err != nil {
		return err
	}
	if members := x.account.known.Members; x.member != "" && !slices.Contains(members, x.member) {
		return fmt.Errorf("backup: the grid had no member %q, only %q (name one of them, or none to start with any members)", x.member, members)
	}
	return nil
}

func (x *restorer) partition(content []byte) error {
	var h partitionHeader
	n, err := binary.Decode(content, binary.LittleEndian, &h)
	if err != nil || n != len(content) || int(h.Partition) != x.partitions || h.History.IsZero() {
		return damaged("partition %d does not read", x.partitions)
	}
	x.partitions, x.space = x.partitions+1, nil
	x.positions, x.claims = append(x.positions, space.Position{History: h.History, Seq: h.Seq}), append(x.claims, private.Space.NewClaimSet())
	x.clocks = AppendClock(x.clocks, h.Partition, h.Epoch, h.Zero)
	return x.store.UpdateSoon(func(tx *store.Tx) error {
		return tx.SetMark(h.Partition, &store.Mark{History: h.History, Seq: h.Seq, Epoch: h.Epoch, Clock: h.Clock})
	})
}

func (x *restorer) define(content []byte) error {
	def, err := space.DecodeDefinition(content)
	if err != nil || x.partitions == 0 {
		return damaged("a definition does not read")
	}
	x.space = &store.Space{Definition: def}
	return nil
}

func (x *restorer) entries(ctx context.Context, content []byte) error {
	if x.space == nil {
		return damaged("entries precede their space")
	}
	for x.unsortedBytes += len(content); len(content) > 0; {
		e, rest, err := space.DecodeEntry(content)
		if err != nil {
			return damaged("an entry of partition %d does not read", x.partitions-1)
		}
		x.unsorted, x.unsortedBytes, content = append(x.unsorted, e), x.unsortedBytes+entryBytes, rest
	}
	if x.unsortedBytes < x.sortBytes {
		return nil
	}
	return x.flush(ctx)
}

// flush writes the current space, and starts to write its entries so far.
func (x *restorer) flush(ctx context.Context) error {
	if x.space == nil {
		return nil
	}
	p, id, entries := space.PartitionID(x.partitions-1), x.space.Definition.ID, x.unsorted
	x.space.Entries, x.unsorted, x.unsortedBytes = x.space.Entries+uint64(len(entries)), nil, 0
	if len(entries) > 0 {
		x.filling.Go(func() error { return x.store.Fill(ctx, p, id, entries) })
	}
	return x.store.UpdateSoon(func(tx *store.Tx) error { return tx.SetSpace(p, 0, x.space) })
}

func (x *restorer) elements(content []byte) error {
	p := space.PartitionID(x.partitions - 1)
	return x.store.UpdateSoon(func(tx *store.Tx) error {
		for len(content) > 0 {
			c, rest, err := space.DecodeChange(content)
			if err != nil || x.space == nil || c.Op != space.ElementPut {
				return damaged("an element of partition %d does not read", p)
			}
			c.Space, content = x.space.Definition.ID, rest
			if err := tx.ApplyElements(p, 0, &c); err != nil {
				return err
			}
		}
		return nil
	})
}

func (x *restorer) addClaims(content []byte) error {
	if x.space == nil || x.claims[x.partitions-1].Add(content) != nil {
		return damaged("a claim of partition %d does not read", x.partitions-1)
	}
	return nil
}

func (x *restorer) end(in io.ByteReader) error {
	switch _, err := in.ReadByte(); {
	case x.partitions != x.header.Partitions:
		return damaged("it has %d of %d partitions", x.partitions, x.header.Partitions)
	case err == nil:
		return damaged("data follows its end")
	case !errors.Is(err, io.EOF):
		return cutShort(err)
	}
	return nil
}
