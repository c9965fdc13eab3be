package replica

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// snapshotChunkBytes is the allocation unit of an in-memory snapshot. Chunks let it grow without
// copying.
const snapshotChunkBytes = 256 << 10

// memorySnapshots is the in-memory SnapshotStore. It keeps only the latest snapshot.
type memorySnapshots struct {
	limit int64

	mu struct {
		sync.Mutex
		serial uint64
		latest *memorySnapshot // nil before the first
	}
}

// memorySnapshot holds either serialized content, like a snapshot on disk, or an Image that shares
// memory with the state. Most snapshots only exist to let raft truncate the log and are never read,
// so an Image is exported lazily when the snapshot is first opened. Until then it pins the data
// that the state has replaced since, at most the size of the state when it was captured.
type memorySnapshot struct {
	meta  raft.SnapshotMeta // Size is not set for an Image
	users int               // reference count: the store (while latest) and calls of Open; guarded by the store's lock

	// The lock is held while the Image is exported. Complete chunks are immutable, so their readers
	// need no lock and stay valid after the snapshot is replaced.
	sync.Mutex
	image   Image // nil once content is complete
	content memoryContent
}

// memoryContent is the serialized content of a snapshot.
type memoryContent struct {
	limit  int64
	size   int64
	chunks [][]byte
}

// open returns the content's size and a reader of it. A failed export is retried by the next call.
func (s *memorySnapshot) open() (int64, io.ReadCloser, error) {
	s.Lock()
	defer s.Unlock()
	if s.image != nil {
		content := memoryContent{limit: s.content.limit}
		if err := s.image.Export(&content); err != nil {
			return 0, nil, fmt.Errorf("replica: export snapshot %s: %w", s.meta.ID, err)
		}
		s.content = content
		s.image.Close()
		s.image = nil
	}
	return s.content.size, &chunkReader{chunks: s.content.chunks}, nil
}

// drop closes the Image of a snapshot that has no references left.
func (s *memorySnapshot) drop() {
	s.Lock()
	defer s.Unlock()
	if s.image != nil {
		s.image.Close()
		s.image = nil
	}
}

// NewMemorySnapshotStore returns an empty store that keeps the latest snapshot, of at most limit bytes, in memory; 0 means
// DefaultSnapshotBytes. While a snapshot is written, memory holds the one before it too.
func NewMemorySnapshotStore(limit int64) SnapshotStore { return newMemorySnapshots(limit) }

func newMemorySnapshots(limit int64) *memorySnapshots {
	if limit <= 0 {
		limit = DefaultSnapshotBytes
	}
	return &memorySnapshots{limit: limit}
}

// Create begins a snapshot. It replaces the latest one when its sink is closed, unless that is newer by then.
func (m *memorySnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.serial++
	meta, err := newSnapshotMeta(version, index, term, m.mu.serial, configuration, configurationIndex)
	if err != nil {
		return nil, err
	}
	return &memorySink{store: m, snapshot: &memorySnapshot{meta: meta, content: memoryContent{limit: m.limit}}}, nil
}

// List returns the latest snapshot, if there is one. Its size may be known to Open alone.
func (m *memorySnapshots) List() ([]*raft.SnapshotMeta, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.latest == nil {
		return nil, nil
	}
	meta := m.mu.latest.meta
	return []*raft.SnapshotMeta{&meta}, nil
}

// Open returns a reader of snapshot id, or ErrNoSnapshot. The reader stays valid when the snapshot is replaced.
func (m *memorySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m.mu.Lock()
	s := m.mu.latest
	if s == nil || s.meta.ID != id {
		m.mu.Unlock()
		return nil, nil, fmt.Errorf("%w: %q", ErrNoSnapshot, id)
	}
	s.users++
	m.mu.Unlock()
	defer m.leave(s)
	size, content, err := s.open()
	if err != nil {
		return nil, nil, err
	}
	meta := s.meta
	meta.Size = size
	return &meta, content, nil
}

// Newest returns the latest snapshot, or ErrNoSnapshot. It does not open it: memory is not damaged.
func (m *memorySnapshots) Newest() (*raft.SnapshotMeta, error) {
	metas, err := m.List()
	if err != nil || len(metas) == 0 {
		return nil, errors.Join(err, ErrNoSnapshot)
	}
	return metas[0], nil
}

// publish makes s the latest snapshot, unless the current one is newer. A nil s drops the current
// one.
func (m *memorySnapshots) publish(s *memorySnapshot) {
	m.mu.Lock()
	out := s
	if s == nil || m.mu.latest == nil || m.mu.latest.meta.ID < s.meta.ID {
		out, m.mu.latest = m.mu.latest, s
	}
	m.mu.Unlock()
	if out != nil {
		m.leave(out)
	}
}

// leave releases one reference to a snapshot.
func (m *memorySnapshots) leave(s *memorySnapshot) {
	m.mu.Lock()
	s.users--
	unused := s.users == 0
	m.mu.Unlock()
	if unused {
		s.drop()
	}
}

// memorySink writes an in-memory snapshot. It is not safe for concurrent use.
type memorySink struct {
	store    *memorySnapshots
	snapshot *memorySnapshot // nil once closed or cancelled
	id       string
}

func (s *memorySink) ID() string {
	if s.snapshot != nil {
		s.id = s.snapshot.meta.ID
	}
	return s.id
}

func (s *memorySink) Write(p []byte) (written int, err error) {
	if s.snapshot == nil {
		return 0, errSinkClosed
	}
	return s.snapshot.content.Write(p)
}

// Write appends p, all or nothing.
func (c *memoryContent) Write(p []byte) (written int, err error) {
	if c.size+int64(len(p)) > c.limit {
		return 0, fmt.Errorf("%w: %d bytes", ErrSnapshotTooLarge, c.limit)
	}
	for len(p) > 0 {
		if len(c.chunks) == 0 || len(c.chunks[len(c.chunks)-1]) == snapshotChunkBytes {
			c.chunks = append(c.chunks, make([]byte, 0, snapshotChunkBytes))
		}
		last := &c.chunks[len(c.chunks)-1]
		n := min(len(p), snapshotChunkBytes-len(*last))
		*last = append(*last, p[:n]...)
		p = p[n:]
		written += n
	}
	c.size += int64(written)
	return written, nil
}

// keep publishes the snapshot with image in place of written content. The snapshot takes ownership
// of image and closes it.
func (s *memorySink) keep(image Image) error {
	if s.snapshot == nil {
		return errSinkClosed
	}
	s.snapshot.image = image
	return s.Close()
}

// Close publishes the snapshot. A second call does nothing.
func (s *memorySink) Close() error {
	if s.snapshot == nil {
		return nil
	}
	s.snapshot.meta.Size, s.snapshot.users = s.snapshot.content.size, 1
	s.store.publish(s.snapshot)
	return s.Cancel()
}

// Cancel drops the snapshot. A call after Close does nothing.
func (s *memorySink) Cancel() error {
	s.ID()
	s.snapshot = nil
	return nil
}

// chunkReader reads chunks in order.
type chunkReader struct {
	chunks [][]byte
	offset int // in chunks[0]
}

func (r *chunkReader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	for len(r.chunks) > 0 && r.offset == len(r.chunks[0]) {
		r.chunks, r.offset = r.chunks[1:], 0
	}
	if len(r.chunks) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.chunks[0][r.offset:])
	r.offset += n
	return n, nil
}

func (r *chunkReader) Close() error { return nil }
