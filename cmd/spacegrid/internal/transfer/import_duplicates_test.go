package transfer

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Duplicates are found exactly as by a map, whether the keys fit the buffer or not. The buffer
// stays within its limit, and no file is left.
func TestDuplicateFinder(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	for _, limit := range []int{1, 4 << 10, keyBufferBytes} {
		r := rand.New(rand.NewPCG(uint64(limit), 1))
		finder := &duplicateFinder{limit: limit}
		rows := map[string][]int{}
		var want duplicateReport
		for row := 1; row <= 2000; row++ {
			n := r.IntN(3000)
			key := fmt.Sprint(n) + strings.Repeat("k", n%1000)
			if rows[key] = append(rows[key], row); len(rows[key]) > 1 {
				want.rows++
			}
			if len(rows[key]) == 2 && len(want.named) < maxDuplicatesNamed {
				want.named = append(want.named, duplicateKey{key, rows[key][0], row})
			}
			finder.add([]byte(key), row)
			if size := len(finder.keys) + len(finder.refs)*keyRefBytes; size >= limit {
				t.Fatalf("the buffer has %d bytes, and a limit of %d", size, limit)
			}
		}
		got, err := finder.finish()
		if err != nil || got.rows != want.rows || !slices.Equal(got.named, want.named) {
			t.Errorf("limit %d: %v, %v; want %v", limit, got, err, &want)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left in the temporary directory: %v, %v", left, err)
	}
}

// Without a temporary file the result is an error, never a count that is too low.
func TestDuplicateFinderWithoutDisk(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	finder := &duplicateFinder{limit: 1}
	finder.add([]byte("a"), 1)
	finder.add([]byte("a"), 2)
	if report, err := finder.finish(); err == nil {
		t.Errorf("the report is %+v", *report)
	}
}
