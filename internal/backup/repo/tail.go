package repo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
)

// tailDir has an empty object for each TailNote.
const tailDir = "tails"

// TailID names the tail of a generation: the writes that its primary has acknowledged after the fork.
type TailID struct {
	Cluster    string `json:"cluster"`
	Generation uint64 `json:"generation"`
}

// TailNote is a fact about a tail. It is kept in the repository, where a member without a quorum can read it too.
type TailNote string

// The facts.
const (
	// TailSaved says that an operator has a complete copy of the tail, which may be empty.
	TailSaved TailNote = "saved"
	// TailReleased says that the old primary's data is not needed any more, and that its members shall become a standby.
	TailReleased TailNote = "released"
)

func tailName(id TailID, note TailNote) string {
	return fmt.Sprintf("%s/%s-%d-%s", tailDir, id.Cluster, id.Generation, note)
}

// NoteTail records a fact for good. It can be repeated.
func (r *Repository) NoteTail(ctx context.Context, id TailID, note TailNote) error {
	if err := r.put(ctx, tailName(id, note), nil); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// TailNoted reports whether a fact has been recorded.
func (r *Repository) TailNoted(ctx context.Context, id TailID, note TailNote) (bool, error) {
	name := tailName(id, note)
	b, err := r.bucket.Get(ctx, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("backup: read %s/%s: %w", r.Place, name, err)
	}
	_, err = r.unseal(name, b)
	return err == nil, err
}
