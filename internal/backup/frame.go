package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A backup begins with magic, its format as a digit, and a newline.
const (
	magic  = "spacegrid backup, format "
	format = '1'
	// formatStructures is that of a grid from space.LevelStructures on.
	formatStructures = '2'
	// formatClaims is that of a grid from space.LevelSharedCalls on.
	formatClaims = '3'
)

// The kinds of frames.
const (
	frameHeader    = 1 // JSON: header
	framePartition = 2 // partitionHeader, little-endian
	frameSpace     = 3 // a definition
	frameEntries   = 4 // entries of the preceding space
	frameEnd       = 5 // empty
	frameElements  = 6 // elements in the preceding space, as changes without key and seq
	frameClaims    = 7 // claims and delays in the preceding space
)

const (
	framePrefix       = 9        // kind u8, length u32, checksum u32
	maxFrameBytes     = 16 << 20 // a page of entries is at most 4 MiB and one entry
	elementFrameBytes = 1 << 20  // elements are cut into frames of about this size
)

// ErrDamaged is returned for a stream that is cut short, or is not as it was written.
var ErrDamaged = errors.New("backup: damaged or incomplete (use another backup)")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// header describes a backup.
type header struct {
	Moment     string    `json:"moment"` // unique to the backup
	Taken      time.Time `json:"taken"`
	Partitions int       `json:"partitions"`
	Account    []byte    `json:"account"` // the record store.MetaCluster, without an owner
}

// partitionHeader begins a partition.
type partitionHeader struct {
	Partition space.PartitionID
	History   space.History
	Seq       space.Seq
	Epoch     space.Epoch
	Clock     space.Time
	Zero      int64
}

// frameChain is the running checksum of all frames so far. It detects a missing or reordered frame as
// well as a damaged one.
type frameChain uint32

func (c *frameChain) add(head, content []byte) uint32 {
	*c = frameChain(crc32.Update(crc32.Update(uint32(*c), castagnoli, head), castagnoli, content))
	return uint32(*c)
}

func (c *frameChain) write(w io.Writer, kind byte, content []byte) error {
	head := binary.LittleEndian.AppendUint32([]byte{kind}, uint32(len(content)))
	if _, err := w.Write(binary.LittleEndian.AppendUint32(head, c.add(head, content))); err != nil {
		return err
	}
	_, err := w.Write(content)
	return err
}

// read returns the next frame. It allocates as the content arrives, not as it is announced.
func (c *frameChain) read(r io.Reader) (kind byte, content []byte, err error) {
	var head [framePrefix]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, cutShort(err)
	}
	size := binary.LittleEndian.Uint32(head[1:])
	if size > maxFrameBytes {
		return 0, nil, damaged("a frame of %d bytes", size)
	}
	var b bytes.Buffer
	if _, err := io.CopyN(&b, r, int64(size)); err != nil {
		return 0, nil, cutShort(err)
	}
	if binary.LittleEndian.Uint32(head[5:]) != c.add(head[:5], b.Bytes()) {
		return 0, nil, damaged("a checksum does not match")
	}
	return head[0], b.Bytes(), nil
}

func damaged(what string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(what, args...))
}

func cutShort(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return damaged("it ends early")
	}
	return fmt.Errorf("backup: read: %w", err)
}
