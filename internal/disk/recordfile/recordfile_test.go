package recordfile_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/spacegrid/spacegrid/internal/disk/recordfile"
)

// Records read back in order. Whichever byte is damaged or is the first that is missing, the records
// before it are returned, and the rest is counted.
func TestDamageEndsTheFileAndIsCounted(t *testing.T) {
	dir := recordfile.Dir{Path: filepath.Join(t.TempDir(), "new")}
	f, err := dir.Create("a", [][]byte{[]byte("one")})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Append([][]byte{[]byte("two"), []byte("six")}), f.Close()); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir.Path, "a")
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const recordBytes = 11
	for at := range len(whole) + 1 {
		flipped := append(append([]byte{}, whole...), 0)
		flipped[at] ^= 1
		for _, content := range [][]byte{whole[:at], flipped} {
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			records, unread, err := dir.Read("a")
			good := at / recordBytes
			if want := []string{"one", "two", "six"}[:good]; err != nil || fmt.Sprintf("%s", records) != fmt.Sprint(want) || unread != len(content)-good*recordBytes {
				t.Errorf("damage at byte %d: %s and %d bytes, %v", at, records, unread, err)
			}
		}
	}
	if err := errors.Join(dir.Remove("a"), dir.Remove("a")); err != nil {
		t.Fatal(err)
	}
	if records, _, err := dir.Read("a"); records != nil || err != nil {
		t.Errorf("after the removal: %s, %v", records, err)
	}
}
