//go:build proof

package backups

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// leastMemory is the smallest limit under which the tests restore.
const leastMemory = 256 << 20

type page struct {
	ID   int    `grid:"id,key"`
	Text string `grid:"text"`
}

// A few keys are overwritten with more than a member's memory. A restore and a standby apply all of that within their limit.
func TestLargeValuesWithinTheMemoryLimit(t *testing.T) {
	const writes, keys, valueBytes = 3000, 20, 100 << 10
	url, text := "file://"+t.TempDir(), strings.Repeat("x", valueBytes)
	var written time.Time
	if !t.Run("writes", func(t *testing.T) {
		s := newStage(t, 1, "--site", "east")
		pages, err := grid.OpenSpace[page](t.Context(), s.dial(t), "pages")
		must(t, err)
		s.addBackup(t, url, "--site", "east", "--interval", "1s")
		for i := range writes {
			_, err := pages.Write(t.Context(), page{i % keys, text + strconv.Itoa(i)})
			must(t, err)
		}
		written = time.Now()
		await(t, "the writes are in the log", func(ctx context.Context) error {
			h, err := openRepository(t, url).Head(ctx)
			if err == nil && (h.Primary.Until.Before(written) || len(h.Spans) > 1) {
				err = fmt.Errorf("the spans are %+v", h.Spans)
			}
			return err
		})
	}) {
		return
	}
	limit := strconv.Itoa(leastMemory)
	t.Run("restore", func(t *testing.T) {
		s := newStage(t, 1, "--restore-from", url, "--max-memory", limit)
		pages, err := grid.OpenSpace[page](t.Context(), s.dial(t), "pages")
		must(t, err)
		if last, err := pages.Read(t.Context(), (writes-1)%keys); err != nil || last.Text != text+strconv.Itoa(writes-1) {
			t.Errorf("the last value ends in %q, %v", strings.TrimLeft(last.Text, "x"), err)
		}
		s.checkMemory(t, leastMemory)
	})
	t.Run("standby", func(t *testing.T) {
		s := stage{labtest.Open(t, lab.Config{Members: 1, DiskBytes: -1, Flags: []string{"--site", "west", "--standby-of", url, "--max-memory", limit}})}
		must(t, s.StartAll())
		await(t, "the standby has the writes", func(ctx context.Context) error {
			all, err := openRepository(t, url).Reports(ctx)
			if err == nil && (len(all) == 0 || all[0].Applied.Before(written)) {
				err = fmt.Errorf("the reports are %+v", all)
			}
			return err
		})
		s.checkMemory(t, leastMemory)
	})
}

// checkMemory checks the peak of each member's resident memory, without the pages of files.
func (s stage) checkMemory(t *testing.T, limit int) {
	for _, m := range s.Present() {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.Process().PID()))
		must(t, err)
		field := func(name string) int {
			kib, err := strconv.Atoi(string(regexp.MustCompile(name + `:\s*(\d+)`).FindSubmatch(status)[1]))
			must(t, err)
			return kib << 10
		}
		peak := field("VmHWM") - field("RssFile")
		if t.Logf("%s has used %d of %d MiB", m.Name(), peak>>20, limit>>20); peak > limit {
			t.Errorf("%s has exceeded its memory limit", m.Name())
		}
	}
}
