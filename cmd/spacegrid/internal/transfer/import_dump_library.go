package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// maxHeldLibraryBytes bounds the sources that wait in memory for the end of an import. It is more than a grid takes.
const maxHeldLibraryBytes = 16 << 20

// checkLibrary keeps a library of functions for loadLibraries, or names it as left out.
func (im *dumpImporter) checkLibrary(p *cli.Progress, r *rdb.Record) {
	var err error
	switch {
	case uint64(len(r.Name)) < r.NameBytes:
		err = rdb.Unsupportedf("it has %d bytes; split it", r.NameBytes)
	case im.libraryBytes+len(r.Name) > maxHeldLibraryBytes:
		err = rdb.Unsupportedf("the libraries before it are more than a grid takes")
	default:
		err = friend.Of[*resp.Server]().CheckLibrary(r.Name)
	}
	if err != nil {
		p.Notef("%s", im.leaveOutLibrary(r.Name, err))
		return
	}
	im.libraries, im.libraryBytes = append(im.libraries, bytes.Clone(r.Name)), im.libraryBytes+len(r.Name)
	im.counts.Libraries++
}

// loadLibraries replaces the libraries of the same names. It leaves out those that the grid refuses.
func (im *dumpImporter) loadLibraries(ctx context.Context) error {
	for _, source := range im.libraries {
		ctx, cancel := context.WithTimeout(ctx, im.a.Flags.Timeout)
		err := friend.Of[*resp.Server]().LoadLibrary(ctx, im.g, source)
		switch cancel(); {
		case err == nil:
			im.counts.Libraries++
		case errors.Is(err, grid.ErrInvalid), errors.Is(err, grid.ErrDenied):
			im.a.Notef("%s", im.leaveOutLibrary(source, err))
		default:
			return fmt.Errorf("%w; the keys and %d function libraries are written: fix the cause and import the dump again", err, im.counts.Libraries)
		}
	}
	return nil
}

// leaveOutLibrary counts a library, and returns the note about it.
func (im *dumpImporter) leaveOutLibrary(source []byte, reason error) string {
	im.counts.LibrariesLeftOut++
	header, _, _ := bytes.Cut(source, []byte("\n"))
	return fmt.Sprintf("left out: the function library %.80q: %v", header, reason)
}
