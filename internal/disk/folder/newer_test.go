package folder

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

// Pebble's own files have the format that goes with version 2 of a folder, whatever the
// library could write. Raising it is a decision: the release before must be able to tell,
// so that the versions of the folders are raised with it.
func TestPebbleFilesAreOfOurFormat(t *testing.T) {
	fsys := vfs.NewMem()
	for range 2 {
		mustClose(t, mustOpen(t, fsys))
		if got, err := atomicfs.ReadMarker(fsys, dir, "format-version"); got != "024" || err != nil {
			t.Errorf("Pebble's files have format %s, %v, want 024", got, err)
		}
	}
	if pebbleFormat > pebble.FormatNewest {
		t.Errorf("the library knows formats up to %d", pebble.FormatNewest)
	}
}

// raised returns files as a program leaves them whose Pebble writes a later format. With a
// ledger it is a spacegrid, without one a tool of Pebble's.
func raised(files map[string]string, ledger bool) map[string]string {
	files = maps.Clone(files)
	const was, is = "marker.format-version.", "marker.format-version.000099.025"
	claims, seq := map[string]claim{}, uint64(0)
	for _, slot := range []string{files[ledgerFile][:slotBytes], files[ledgerFile][slotBytes:]} {
		if c, s, ok := decodeSlot([]byte(slot)); ok && s > seq {
			claims, seq = c, s
		}
	}
	for name := range files {
		if strings.HasPrefix(name, was) {
			delete(files, name)
			delete(claims, name)
		}
	}
	files[is], claims[is] = "", claim{}
	if ledger {
		files[ledgerFile] = string(encodeSlot(claims, seq+1))
	}
	return files
}

// Whatever in a folder a later program has written, the folder is refused, not marked,
// and not one byte of it changes. That holds too where an earlier program took it for
// damaged.
func TestNewerIsNotDamaged(t *testing.T) {
	files := lived(t, 20, true)
	with := func(name, text string) map[string]string {
		changed := maps.Clone(files)
		changed[name] = text
		return changed
	}
	slot := func(version string, from int) string {
		return ledgerMagic[:len(ledgerMagic)-1] + version + files[ledgerFile][from+len(ledgerMagic):from+slotBytes]
	}
	later := strings.Replace(slot("\x02", 0), "MANIFEST", "manifest", 1) // does not verify as one of this version
	marked := raised(files, true)
	marked[damagedFile] = "unknown format major version 25"
	for name, x := range map[string]struct {
		files map[string]string
		want  error
	}{
		"Pebble's files":                  {raised(files, true), ErrNewerFormat},
		"Pebble's files, raised by hand":  {raised(files, false), ErrNewerFormat},
		"Pebble's files, marked before":   {marked, ErrNewerFormat},
		"ledger":                          {with(ledgerFile, later+later), ErrNewerFormat},
		"ledger of a copy":                {with(ledgerFile, later+strings.Repeat("\x00", slotBytes)), ErrNewerFormat},
		"ledger, by damage":               {with(ledgerFile, slot("\x03", 0)+slot("\x03", slotBytes)), ErrDamaged},
		"one half of a ledger, by damage": {with(ledgerFile, slot("\x03", 0)+files[ledgerFile][slotBytes:]), nil},
	} {
		for _, readOnly := range []bool{true, false} {
			cfg := config(disk(t, x.files))
			cfg.ReadOnly = readOnly
			f, err := open(cfg)
			if !errors.Is(err, x.want) || errors.Is(err, ErrDamaged) != (x.want == ErrDamaged) {
				t.Errorf("%s: %v, want %v", name, err, x.want)
			}
			if err == nil {
				mustClose(t, f)
			}
			got := content(t, cfg.FS)
			delete(got, lockFile)
			want := maps.Clone(x.files)
			delete(want, lockFile)
			if errors.Is(x.want, ErrNewerFormat) && !maps.Equal(got, want) {
				t.Errorf("%s: the folder has changed", name)
			}
		}
	}
}
