package replica

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// Data written by a later release is not damaged: its checksum is valid and only its format number
// is unknown. The member refuses to start, with ErrNewerFormat, and leaves all its data in place.

// newerRecord returns the error for a record with a valid checksum and an unknown format.
func newerRecord(group uint32, record string, format, known byte) error {
	return fmt.Errorf("%w: group %d, %s: format %d, this program knows %d", ErrNewerFormat, group, record, format, known)
}

// newerVote explains a vote that failed to load: it returns ErrNewerFormat if a later release wrote
// the vote, and err otherwise.
func (s *LogStorage) newerVote(group uint32, err error) error {
	body, unread := s.get(groupPrefix(group, kindVote))
	if unread != nil || len(body) == 0 || body[0] <= voteFormat {
		return err
	}
	return newerRecord(group, "vote", body[0], voteFormat)
}

// refuseNewerSnapshots fails with ErrNewerFormat if a later release wrote one of a group's
// snapshots. The snapshot store would otherwise fall back to an older snapshot, and eventually
// delete the newer one.
func refuseNewerSnapshots(c SnapshotStoreConfig) error {
	names, err := c.FS.List(c.Dir)
	if err != nil {
		return fmt.Errorf("replica: list snapshots: %w", err)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, snapshotSuffix) {
			continue
		}
		path := c.FS.PathJoin(c.Dir, name)
		newer, err := newerSnapshot(c.FS, path)
		if err != nil {
			return fmt.Errorf("replica: read snapshot: %w", err)
		}
		if newer {
			return fmt.Errorf("%w: snapshot %s", ErrNewerFormat, path)
		}
	}
	return nil
}

// newerSnapshot reports whether a later release wrote the trailer of a snapshot file. No checksum
// covers the footer's version byte. If the rest verifies in the current format, a higher version
// byte is therefore treated as corruption.
func newerSnapshot(fsys vfs.FS, path string) (newer bool, err error) {
	file, err := fsys.Open(path)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil || info.Size() < footerLen {
		return false, err
	}
	end := make([]byte, footerLen)
	if _, err := file.ReadAt(end, info.Size()-footerLen); err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	version := len(footerMagic) - 1
	magic := end[footerLen-len(footerMagic):]
	if string(magic[:version]) != footerMagic[:version] {
		return false, nil
	}
	later := magic[version] > footerMagic[version]
	copy(magic, footerMagic)
	footer, unparsed := parseFooter(end, info.Size())
	verifies, tail := false, make([]byte, footer.metaLen+footerLen)
	if unparsed == nil {
		if _, err := file.ReadAt(tail, footer.contentLen); err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		verifies = crc32.Checksum(tail[:footer.metaLen+16], castagnoli) == footer.metaSum
	}
	if !verifies {
		return later, nil
	}
	meta, unread := decodeSnapshotMeta(tail[:footer.metaLen])
	return footer.metaLen > 0 && tail[0] > snapshotMetaFormat || unread == nil && meta.Version > raft.SnapshotVersionMax, nil
}
