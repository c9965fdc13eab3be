package assembly

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/reader"
	"github.com/spacegrid/spacegrid/writer"
)

// record is the embedded store of a member: a pump that follows the member's own
// partitions, a writer behind it, a reader for a cold start, all over one store.
type record struct {
	// aside is the damaged store that this one has replaced, until it holds
	// everything again; nil or "" if there is none.
	aside   atomic.Pointer[string]
	store   *store.Store
	pump    *datapump.Pump
	writer  *writer.Writer
	reader  *reader.Reader
	node    atomic.Pointer[cluster.Node] // nil until the member is open
	restore storeRestore
	ballast folder.Ballast
	reserve int64 // the free space that writes leave on the disk
	// boundTo is the cluster of the last Bind; nil before the first.
	boundTo atomic.Pointer[cluster.ClusterID]
	// attached has a cluster.StoreSource for the space.PartitionID of each replica.
	attached sync.Map
	// leaving, if not nil, is called by Leave.
	leaving atomic.Pointer[func(context.Context) error]
}

var (
	_ cluster.Store   = (*record)(nil)
	_ cluster.Archive = (*record)(nil)
)

// A batch for the member's own store has room for all that a busy member changes within
// writer.Linger. Smaller ones would follow each other without a pause, each with its sync.
const (
	storeBatchChanges = 32 << 10
	storeBatchBytes   = 4 << 20
	// memTableBytesPerChange scales the batch down with the memtable, and so with the member's memory. A decoded change takes
	// about 200 bytes however small it is, and the pump holds several batches.
	memTableBytesPerChange = 512
)

// storeBatch returns the number of changes in a batch for a store.
func storeBatch(cfg *store.Config) int {
	if cfg.MemTableBytes == 0 {
		return storeBatchChanges
	}
	return int(min(max(cfg.MemTableBytes/memTableBytesPerChange, datapump.DefaultBatchChanges), storeBatchChanges))
}

// openRecord opens the store that cfg describes and starts the pump. A damaged store is set aside, and a new one is filled from
// the member's partitions; until it is, it does not count as a store to start from,
// unless loss is accepted.
func openRecord(cfg store.Config, acceptLoss bool, alarms datapump.AlarmLimits) (*record, error) {
	s, err := store.OpenAnew(cfg)
	if err != nil {
		return nil, err
	}
	if err := startable(s); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", cfg.Dir, err), s.Close())
	}
	r := &record{store: s, reader: reader.New(s)}
	if err := errors.Join(r.discardRestore(), r.lookAside(&cfg, acceptLoss)); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	if err := r.checkRoom(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	r.writer = writer.New(s, cfg.Logger)
	r.pump, err = datapump.Open(datapump.Config{
		Name: StoreSinkName, Sink: &lingeringWriter{Writer: r.writer, room: storeBatch(&cfg), durable: r.logsOnDisk}, Logger: cfg.Logger,
		// The member's partitions are the truth: a store that holds another
		// history belongs to a replica that was replaced or started cold.
		Takeover: true, Linger: writer.Linger, BatchChanges: storeBatch(&cfg), BatchBytes: storeBatchBytes, Alarms: alarms,
		HeldBack: func() bool { return holdsBack(r.node.Load(), StoreSinkName) },
	})
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return r, nil
}

// logsOnDisk reports whether the grid is known to sync its raft logs before it acknowledges.
func (r *record) logsOnDisk(ctx context.Context) bool {
	node := r.node.Load()
	if node == nil {
		return false
	}
	s, err := node.State(ctx)
	return err == nil && len(s.Groups) > 0 && s.Groups[0].Durability == cluster.Disk
}

// checkFolder refuses a store that no member may open before anything in its folder is
// touched. Where there are logs the folder is a member's, and openRecord looks soon
// enough: to read a store that was not closed takes as long as to open it.
func checkFolder(cfg store.Config, logs string) error {
	if _, err := os.Stat(logs); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	owner, err := store.OwnerOf(cfg)
	if err == nil {
		err = owner.Startable()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", cfg.Dir, err)
	}
	return nil
}

// startable says why a store is none that a member may open, nil if it is one. A grid
// that started from partitions without its account would be taken for a new one.
func startable(s *store.Store) error {
	owner, err := s.Owner()
	if err != nil {
		return err
	}
	return owner.Startable()
}

// metaRebuilt is the record of the store that names the last damaged folder whose
// place it has filled.
const metaRebuilt = "rebuilt"

// lookAside finds out whether the store has yet to fill the place of a damaged one.
func (r *record) lookAside(cfg *store.Config, acceptLoss bool) error {
	aside, err := cfg.Aside()
	if err != nil || aside == "" || acceptLoss {
		return err
	}
	rebuilt, err := r.store.Meta(metaRebuilt)
	if err != nil && !errors.Is(err, store.ErrNoMeta) {
		return err
	}
	if string(rebuilt) != filepath.Base(aside) {
		r.aside.Store(&aside)
	}
	return nil
}

// checkRoom refuses to begin a store on a disk that has no room for what it is to hold:
// whoever starts a new member can choose another disk. One that has been in use opens
// on any disk, because its member can serve without writing to it. So does one that
// takes the place of a damaged one.
func (r *record) checkRoom() error {
	if r.aside.Load() != nil {
		return nil
	}
	if _, err := r.store.Meta(store.MetaCluster); !errors.Is(err, store.ErrNoMeta) {
		return err
	}
	return r.store.RoomFor(store.DefaultReserveBytes)
}

// rebuilt notes, once it is so, that the store holds all that the member's partitions
// do.
func (r *record) rebuilt() {
	aside := r.aside.Load()
	if aside == nil {
		return
	}
	s := r.pump.Status()
	if s.Err != nil || len(s.Partitions) == 0 {
		return
	}
	for i := range s.Partitions {
		if p := &s.Partitions[i]; p.Err != nil || p.State != datapump.Following || p.BacklogChanges > 0 {
			return
		}
	}
	// An error has ended the store, whose owner was told.
	if r.store.SetMeta(metaRebuilt, []byte(filepath.Base(*aside))) == nil {
		r.aside.CompareAndSwap(aside, nil)
	}
}

// StoreSinkName is the name and the kind of the embedded store among the sinks.
const StoreSinkName = "store"

// holdsBack reports whether a member, if there is one yet, holds writes back because
// of a sink.
func holdsBack(node *cluster.Node, sink string) bool { return node != nil && node.HoldsBack(sink) }

func (r *record) close() error { return errors.Join(r.pump.Close(), r.store.Close()) }

// boundGrid is what all partitions of a stored grid have in common, as it is kept
// in the store.
type boundGrid struct {
	Cluster   cluster.ClusterID  `json:"cluster"`
	Version   uint64             `json:"version"`
	Level     space.Level        `json:"level,omitempty"`
	Owner     cluster.MemberID   `json:"owner"`
	Members   []cluster.MemberID `json:"members"`
	Count     int                `json:"partitions"`
	Begun     bool               `json:"begun,omitempty"`
	LastSpace space.ID           `json:"last_space"`
	Spaces    [][]byte           `json:"spaces"` // encoded definitions
	Sinks     []boundSink        `json:"sinks"`
	Access    string             `json:"access,omitempty"`
	Readers   []cluster.Reader   `json:"readers,omitempty"`
	Moment    string             `json:"moment,omitempty"`
	Settings  string             `json:"settings,omitempty"`
}

type boundSink struct {
	ID       space.SinkID `json:"id"`
	Name     string       `json:"name"`
	Required bool         `json:"required"`
	Kind     string       `json:"kind,omitempty"`
	Spaces   string       `json:"spaces,omitempty"`
	Config   string       `json:"config,omitempty"`
	Paused   bool         `json:"paused,omitempty"`
}

// ErrForeignStore is returned when a member's store belongs to another cluster
// than the one the member is in. Nothing in it has been changed.
var ErrForeignStore = errors.New("grid: the store in the data directory belongs to another cluster (start the member with that cluster, or with an empty data directory)")

// Bind implements cluster.Store. A store stays with the cluster that it was bound
// to first: what it holds may be all that is left of that one.
func (r *record) Bind(_ context.Context, g cluster.StoredGrid) error {
	if err := r.checkCluster(g.Cluster); err != nil {
		return err
	}
	b, err := encodeAccount(&g)
	if err == nil {
		err = r.store.SetMeta(store.MetaCluster, b)
	}
	if err == nil {
		r.boundTo.Store(new(g.Cluster))
	}
	return err
}

// checkCluster fails if the store belongs to another cluster. It reads the store only until the first Bind, because
// that reads every space of every partition.
func (r *record) checkCluster(id cluster.ClusterID) error {
	has := r.boundTo.Load()
	if has == nil {
		old, err := r.account()
		if err != nil {
			return err
		}
		has = &old.Cluster
	}
	if !has.IsZero() && *has != id {
		return fmt.Errorf("%w: %s, not %s", ErrForeignStore, *has, id)
	}
	return nil
}

// encodeAccount is the inverse of DecodeAccount.
func encodeAccount(g *cluster.StoredGrid) ([]byte, error) {
	bound := boundGrid{
		Cluster: g.Cluster, Version: g.Version, Level: g.Level, Owner: g.Owner, Members: g.Members,
		Count: g.Count, Begun: g.Begun, LastSpace: g.LastSpace, Access: g.Access, Readers: g.Readers, Moment: g.Moment,
		Settings: g.Settings,
	}
	// Each new space encodes all of them again, so they share a buffer.
	bound.Spaces = slices.Grow(bound.Spaces, len(g.Spaces))
	var encoded []byte
	for i := range g.Spaces {
		start := len(encoded)
		encoded = space.AppendDefinition(encoded, &g.Spaces[i])
		bound.Spaces = append(bound.Spaces, encoded[start:])
	}
	for _, s := range g.Sinks {
		bound.Sinks = append(bound.Sinks, boundSink{s.ID, s.Name, s.Required, s.Kind, s.Spaces, s.Config, s.Paused})
	}
	b, err := json.Marshal(bound)
	if err != nil {
		return nil, fmt.Errorf("grid: encode the grid's metadata: %w", err)
	}
	return b, nil
}

// Stored implements cluster.Store.
func (r *record) Stored(context.Context) (cluster.StoredGrid, error) {
	if r.restore.running.Load() {
		return cluster.StoredGrid{}, errRestoring
	}
	if aside := r.aside.Load(); aside != nil {
		return cluster.StoredGrid{}, fmt.Errorf("%w: it is in %s (restore it, or accept the loss of what only it has: AcceptLoss, --accept-loss)", cluster.ErrStoreLost, *aside)
	}
	g, err := r.account()
	if err != nil || g.Cluster.IsZero() {
		return g, err
	}
	// A partition hears of a new space before the account does. Its number counts as
	// given away, or the next space would get it, and with it the entries.
	defs, err := r.reader.Definitions()
	for i := range defs {
		g.LastSpace = max(g.LastSpace, defs[i].ID)
	}
	return g, err
}

// checkOpen refuses the store of a closed grid. What is wrong with it otherwise, the node finds out.
func (r *record) checkOpen() error {
	if b, err := r.store.Meta(store.MetaCluster); err == nil {
		if g, err := DecodeAccount(b); err == nil && g.Access != "" {
			return access.ErrSecuredGrid
		}
	}
	return nil
}

// account returns what the store holds.
func (r *record) account() (cluster.StoredGrid, error) {
	b, err := r.store.Meta(store.MetaCluster)
	if errors.Is(err, store.ErrNoMeta) {
		return cluster.StoredGrid{}, nil
	}
	if err != nil {
		return cluster.StoredGrid{}, err
	}
	g, err := DecodeAccount(b)
	if err != nil {
		return cluster.StoredGrid{}, err
	}
	positions, err := r.reader.Positions()
	if err != nil {
		return cluster.StoredGrid{}, err
	}
	for _, p := range positions {
		g.Partitions = append(g.Partitions, cluster.StoredPartition{
			ID: p.Partition, Position: p.Position, Epoch: p.Epoch, Clock: p.Clock, Unfinished: p.Unfinished,
		})
	}
	return g, nil
}

// DecodeAccount reads what a member's store says of the grid that it belongs to. How
// far its partitions have come is not part of it.
func DecodeAccount(b []byte) (cluster.StoredGrid, error) {
	var bound boundGrid
	if err := json.Unmarshal(b, &bound); err != nil {
		return cluster.StoredGrid{}, fmt.Errorf("grid: the store's account of its grid does not read: %w", err)
	}
	g := cluster.StoredGrid{
		Cluster: bound.Cluster, Version: bound.Version, Level: bound.Level, Owner: bound.Owner, Members: bound.Members,
		Count: bound.Count, Begun: bound.Begun, LastSpace: bound.LastSpace, Access: bound.Access, Readers: bound.Readers, Moment: bound.Moment,
		Settings: bound.Settings,
	}
	for _, b := range bound.Spaces {
		def, err := space.DecodeDefinition(b)
		if err != nil {
			return cluster.StoredGrid{}, err
		}
		g.Spaces = append(g.Spaces, def)
	}
	for _, s := range bound.Sinks {
		g.Sinks = append(g.Sinks, cluster.Sink{
			Sink: space.Sink{ID: s.ID, Name: s.Name, Required: s.Required},
			Kind: s.Kind, Spaces: s.Spaces, Config: s.Config, Paused: s.Paused,
		})
	}
	return g, nil
}

// Load implements cluster.Store.
func (r *record) Load(ctx context.Context, p space.PartitionID, b space.Beginning) (*space.Partition, error) {
	made, err := r.reader.Load(ctx, p, b)
	if errors.Is(err, reader.ErrNotStored) {
		err = fmt.Errorf("%w: %w", cluster.ErrStoreMoved, err)
	}
	return made, err
}

// Export implements cluster.Store.
func (r *record) Export(ctx context.Context, p space.PartitionID, w io.Writer) error {
	_, err := r.reader.Export(ctx, p, w)
	return err
}

// Import implements cluster.Store.
func (r *record) Import(_ context.Context, in io.Reader, b space.Beginning) (*space.Partition, error) {
	return reader.Import(in, b)
}

// ReadEntries implements cluster.Archive.
func (r *record) ReadEntries(in io.Reader, begin func(space.Position) error, fn func(space.ID, *space.Entry) error) error {
	return reader.ReadEntries(in, begin, fn)
}

// Lookup implements cluster.Archive.
func (r *record) Lookup(ctx context.Context, gets []cluster.Get, maxBytes int) ([]cluster.Found, space.Position, error) {
	found := make([]cluster.Found, 0, len(gets))
	at, err := r.reader.View(gets[0].Partition, func(get func(space.ID, []byte) (space.Entry, bool, error)) error {
		for i := range gets {
			if maxBytes <= 0 || ctx.Err() != nil {
				break
			}
			e, ok, err := get(gets[i].Space, gets[i].Key)
			if err != nil {
				return err
			}
			f := cluster.Found{Code: space.CodeNotFound}
			if ok {
				f = cluster.Found{Code: space.OK, Entry: e}
				maxBytes -= len(e.Key) + len(e.Value)
			}
			found = append(found, f)
		}
		return ctx.Err()
	})
	return found, at, err
}

// Browse implements cluster.Archive.
func (r *record) Browse(ctx context.Context, p space.PartitionID, id space.ID, behind []byte, least space.Seq, fn func(*space.Entry) bool) (space.Position, error) {
	return r.reader.Browse(ctx, p, id, behind, least, fn)
}

// Attach implements cluster.Store.
func (r *record) Attach(p space.PartitionID, src cluster.StoreSource) error {
	r.attached.Store(p, src)
	return r.pump.Add(p, pumpSource{src})
}

// Detach implements cluster.Store.
func (r *record) Detach(p space.PartitionID) {
	r.attached.Delete(p)
	r.pump.Remove(p)
}

// Forget removes a partition that is not attached, and returns when that is durable.
func (r *record) Forget(p space.PartitionID) error {
	return r.store.Update(func(tx *store.Tx) error { return tx.Drop(p) })
}

// Notify implements cluster.Store.
func (r *record) Notify(p space.PartitionID) { r.pump.Notify(p) }

// Watermarks implements cluster.Store.
func (r *record) Watermarks() map[space.PartitionID]space.Seq {
	r.rebuilt()
	marks := r.pump.Watermarks()
	m := make(map[space.PartitionID]space.Seq, len(marks))
	for _, w := range marks {
		m[w.Partition] = w.Seq
	}
	return m
}

// Flush implements cluster.Store.
func (r *record) Flush(ctx context.Context) error { return r.pump.Flush(ctx) }

// Leave implements cluster.Store.
func (r *record) Leave(ctx context.Context, all []cluster.Unfinished) error {
	left := make(map[space.PartitionID]*store.Unfinished, len(all))
	for i := range all {
		u := &all[i]
		left[u.Partition] = &store.Unfinished{At: u.At, Index: u.Index, Clock: u.Clock, Transactions: u.Transactions}
	}
	err := r.store.Leave(left)
	if leaving := r.leaving.Load(); err == nil && leaving != nil {
		err = (*leaving)(ctx)
	}
	return err
}

// pumpSource is a partition of the cluster as the pump wants it.
type pumpSource struct{ cluster.StoreSource }

func (s pumpSource) Describe() datapump.Description {
	return datapump.Description(s.StoreSource.Describe())
}

// Base tells the pump where the history began, if it skipped seqs.
func (s pumpSource) Base() space.Base {
	if based, ok := s.StoreSource.(interface{ Base() space.Base }); ok {
		return based.Base()
	}
	return space.Base{}
}

func (s pumpSource) Cut(ctx context.Context) (datapump.Cut, error) {
	img, clock, err := s.StoreSource.Cut(ctx)
	return datapump.Cut{Image: img, Clock: clock, Stored: s.Stored}, err
}

// Clocks returns what KeepClocks was given last, or nil.
func (r *record) Clocks() ([]byte, error) {
	b, err := r.store.Meta(store.MetaClocks)
	if errors.Is(err, store.ErrNoMeta) {
		return nil, nil
	}
	return b, err
}

// KeepClocks stores what the member needs to end leases on time after a cold start, and
// returns when it is durable.
func (r *record) KeepClocks(b []byte) error { return r.store.SetMeta(store.MetaClocks, b) }
