package replica

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"testing"
)

// testImage is an Image that counts what is done to it.
type testImage struct {
	content          []byte
	fails            error
	exported, closed int
	during           func() // of Export
}

func (i *testImage) Export(w io.Writer) error {
	i.exported++
	if i.during != nil {
		i.during()
	}
	if _, err := w.Write(i.content); err != nil {
		return err
	}
	return i.fails
}

func (i *testImage) Close() { i.closed++ }

func (i *testImage) want(t *testing.T, exported, closed int) {
	t.Helper()
	if i.exported != exported || i.closed != closed {
		t.Errorf("the image was exported %d times and closed %d times, want %d and %d", i.exported, i.closed, exported, closed)
	}
}

// keepTestImage makes a snapshot at index of an Image.
func keepTestImage(t *testing.T, s SnapshotStore, index uint64, image Image) (id string) {
	t.Helper()
	sink := createTestSnapshot(t, s, index, 1)
	if err := sink.(*memorySink).keep(image); err != nil {
		t.Fatal(err)
	}
	return sink.ID()
}

// A snapshot in memory exports its Image when it is first read, once for all readers, which may
// go on when it is replaced.
func TestAnImageIsExportedWhenItIsRead(t *testing.T) {
	s := NewMemorySnapshotStore(0)
	image := &testImage{content: snapshotContent(1, 3*snapshotChunkBytes/2)}
	id := keepTestImage(t, s, 1, image)
	if newest, err := s.Newest(); err != nil || newest.ID != id {
		t.Errorf("the newest is %v, %v", newest, err)
	}
	image.want(t, 0, 0)
	var readers sync.WaitGroup
	for range 8 {
		readers.Go(func() { wantSnapshot(t, s, id, 1, 1, image.content) })
	}
	readers.Wait()
	image.want(t, 1, 1)
	_, late, err := s.Open(id)
	if err != nil {
		t.Fatal(err)
	}
	keepTestImage(t, s, 2, &testImage{})
	if got, err := io.ReadAll(late); err != nil || !bytes.Equal(got, image.content) {
		t.Errorf("a reader of a snapshot that is replaced gets %d bytes, %v", len(got), err)
	}
	image.want(t, 1, 1)
}

// An unread Image is closed when a newer snapshot replaces it or already exists. One that is being
// exported is closed after the export.
func TestAnImageIsClosedOnce(t *testing.T) {
	s := NewMemorySnapshotStore(0)
	replaced, late, last := &testImage{}, &testImage{}, &testImage{content: []byte("last")}
	keepTestImage(t, s, 1, replaced)
	id := keepTestImage(t, s, 3, last)
	replaced.want(t, 0, 1)
	keepTestImage(t, s, 2, late)
	late.want(t, 0, 1)
	last.during = func() {
		takeTestSnapshot(t, s, 4, 1, nil)
		last.want(t, 1, 0)
	}
	_, content, err := s.Open(id)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(content); err != nil || string(got) != "last" {
		t.Errorf("the reader gets %q, %v", got, err)
	}
	last.want(t, 1, 1)
}

// An Image that cannot be exported can be the next time. One that is larger than the store's
// bound cannot.
func TestAnImageIsExportedAgainAfterAFailure(t *testing.T) {
	s := NewMemorySnapshotStore(100)
	image := &testImage{content: snapshotContent(1, 100), fails: errors.New("not now")}
	id := keepTestImage(t, s, 1, image)
	if _, _, err := s.Open(id); !errors.Is(err, image.fails) {
		t.Errorf("opened: %v", err)
	}
	image.fails = nil
	wantSnapshot(t, s, id, 1, 1, image.content)
	image.want(t, 2, 1)
	large := &testImage{content: snapshotContent(2, 101)}
	if _, _, err := s.Open(keepTestImage(t, s, 2, large)); !errors.Is(err, ErrSnapshotTooLarge) {
		t.Errorf("opened beyond the bound: %v", err)
	}
	keepTestImage(t, s, 3, &testImage{})
	large.want(t, 1, 1)
}
