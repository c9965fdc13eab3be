package repo

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"iter"
	"sync"

	"github.com/klauspost/compress/s2"

	"github.com/spacegrid/spacegrid/internal/backup"
)

const (
	// MaxObjectBytes limits an object, both as it is stored and after decompression.
	MaxObjectBytes = 256 << 20
	// objectBytes is the size at which changes, or a part of a snapshot, become an object.
	objectBytes = 8 << 20
	// minKeyBytes is the shortest encryption key. It is not stretched, so it has to be random.
	minKeyBytes = 32
)

// An object begins with objectMagic, objectFormat, and whether it is plain or encrypted.
const (
	objectMagic     = "SGBK"
	objectFormat    = 1
	objectPlain     = 0
	objectEncrypted = 1
	objectPrefix    = len(objectMagic) + 2
)

// ErrKey means that an intact object cannot be read with the given encryption key, or without one.
var ErrKey = errors.New("backup: wrong encryption key")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Bucket stores objects under names with slashes. Its methods may be called concurrently.
type Bucket interface {
	// Put stores an object atomically and durably. It fails with fs.ErrExist if the name is taken.
	Put(ctx context.Context, name string, data []byte) error
	// Get fails with fs.ErrNotExist if there is no such object.
	Get(ctx context.Context, name string) ([]byte, error)
	// List returns the last elements of the names of the objects and directories in a directory.
	List(ctx context.Context, dir string) ([]string, error)
	// Delete succeeds if there is no such object.
	Delete(ctx context.Context, name string) error
}

// Repository is the backups in one bucket. It has no state, and is safe for concurrent use.
type Repository struct {
	// Place identifies the bucket in messages. It has no secret.
	Place string

	buffers buffers
	bucket  Bucket
	aead    cipher.AEAD // nil: objects are not encrypted
}

// New returns the repository in a bucket, without reading it. With a key, every object is encrypted and
// authenticated by AES-256-GCM.
func New(place string, b Bucket, key []byte) (*Repository, error) {
	r := &Repository{Place: place, bucket: b, buffers: buffersFor(0)}
	if key == nil {
		return r, nil
	}
	if len(key) < minKeyBytes {
		return nil, fmt.Errorf("backup: an encryption key has at least %d characters (make one with: openssl rand -hex 32)", minKeyBytes)
	}
	derived, err := hkdf.Key(sha256.New, key, nil, "spacegrid backup", 32)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	block, err := aes.NewCipher(derived)
	if err == nil {
		r.aead, err = cipher.NewGCMWithRandomNonce(block)
	}
	return r, err
}

// damaged returns an error that names an object.
func (r *Repository) damaged(name, what string) error {
	return fmt.Errorf("%w: %s/%s %s", backup.ErrDamaged, r.Place, name, what)
}

// checksum covers the name, so that an object under another name counts as damaged.
func checksum(name string, b []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte(name), castagnoli), castagnoli, b)
}

func (r *Repository) put(ctx context.Context, name string, content []byte) error {
	if len(content) > MaxObjectBytes/2 { // leaves room for content that compression enlarges
		return fmt.Errorf("backup: %s would have %d bytes, and the limit is %d", name, len(content), MaxObjectBytes/2)
	}
	b, packed := append([]byte(objectMagic), objectFormat, objectPlain), s2.Encode(nil, content)
	if r.aead == nil {
		b = append(b, packed...)
	} else {
		b[objectPrefix-1] = objectEncrypted
		b = r.aead.Seal(b, nil, packed, []byte(name)) //nolint:gosec // this AEAD draws its own nonce, and takes none
	}
	if err := r.bucket.Put(ctx, name, binary.LittleEndian.AppendUint32(b, checksum(name, b))); err != nil {
		return fmt.Errorf("backup: write %s/%s: %w", r.Place, name, err)
	}
	return nil
}

func (r *Repository) get(ctx context.Context, name string) ([]byte, error) {
	b, err := r.download(ctx, name)
	if err != nil {
		return nil, err
	}
	return r.unseal(name, b)
}

func (r *Repository) download(ctx context.Context, name string) ([]byte, error) {
	b, err := r.bucket.Get(ctx, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, r.damaged(name, "is missing")
	case err != nil:
		return nil, fmt.Errorf("backup: read %s/%s: %w", r.Place, name, err)
	}
	return b, nil
}

// unseal returns the content of an object. The checksum comes first, which tells damage from a wrong key.
func (r *Repository) unseal(name string, b []byte) (content []byte, err error) {
	end := len(b) - crc32.Size
	switch {
	case end < objectPrefix || !bytes.HasPrefix(b, []byte(objectMagic)) || binary.LittleEndian.Uint32(b[end:]) != checksum(name, b[:end]):
		return nil, r.damaged(name, "does not match its checksum")
	case b[len(objectMagic)] != objectFormat:
		return nil, fmt.Errorf("backup: %s/%s has format %d, and this program reads %d (use a newer release)", r.Place, name, b[len(objectMagic)], objectFormat)
	}
	packed := b[objectPrefix:end]
	switch encrypted := b[objectPrefix-1] == objectEncrypted; {
	case encrypted && r.aead == nil:
		return nil, fmt.Errorf("%w: %s/%s is encrypted (add encryption-key=file:PATH to the URL)", ErrKey, r.Place, name)
	case !encrypted && r.aead != nil:
		return nil, fmt.Errorf("%w: %s/%s is not encrypted (leave out encryption-key, or name another prefix)", ErrKey, r.Place, name)
	case encrypted:
		if packed, err = r.aead.Open(nil, nil, packed, []byte(name)); err != nil {
			return nil, fmt.Errorf("%w: %s/%s was written with another key, or forged", ErrKey, r.Place, name)
		}
	}
	if size, err := s2.DecodedLen(packed); err != nil || size > MaxObjectBytes {
		return nil, r.damaged(name, "has no valid length")
	}
	if content, err = s2.Decode(nil, packed); err != nil {
		return nil, r.damaged(name, "does not decompress")
	}
	return content, nil
}

// getAll yields the contents of count objects in order, and downloads several at a time. They wait
// in their compressed form. It continues after an error.
func (r *Repository) getAll(ctx context.Context, count uint64, name func(i uint64) string) iter.Seq2[[]byte, error] {
	type result struct {
		name    string
		content []byte
		err     error
	}
	return func(yield func([]byte, error) bool) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var queue []chan result
		for i := uint64(0); i < count || len(queue) > 0; queue = queue[1:] {
			for ; i < count && len(queue) < r.buffers.readAhead; i++ {
				done, name := make(chan result, 1), name(i)
				queue = append(queue, done)
				running.Go(func() {
					content, err := r.download(ctx, name)
					done <- result{name, content, err}
				})
			}
			next := <-queue[0]
			if next.err == nil {
				next.content, next.err = r.unseal(next.name, next.content)
			}
			if !yield(next.content, next.err) {
				return
			}
		}
	}
}
