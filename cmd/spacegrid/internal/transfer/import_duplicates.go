package transfer

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

const (
	// keyBufferBytes is how much memory the keys of an import take before they go to disk.
	keyBufferBytes = 32 << 20
	// keyRefBytes is the size of a keyRef.
	keyRefBytes = 16
	// runReadBytes is the read buffer of each sorted run during the merge.
	runReadBytes = 16 << 10
	// maxDuplicatesNamed is how many duplicate keys a message names.
	maxDuplicatesNamed = 3
)

// duplicateFinder finds equal keys exactly, by an external merge sort. Keys are buffered up to
// a limit. A full buffer is sorted and appended to a temporary file as one run, and the runs
// are merged at the end. Small imports never touch the disk.
type duplicateFinder struct {
	limit int    // of the buffer, in bytes
	keys  []byte // the buffered keys, back to back
	refs  []keyRef
	file  *tempFile // nil before the first run
	ends  []int64   // where each run ends in file
	err   error     // the first failure of the file
}

// keyRef locates a buffered key.
type keyRef struct {
	start, end uint32
	row        int
}

// add records the key of a row. Failures are reported by finish.
func (d *duplicateFinder) add(key []byte, row int) {
	if d.err != nil {
		return
	}
	start := len(d.keys)
	d.keys = append(d.keys, key...)
	d.refs = append(d.refs, keyRef{uint32(start), uint32(len(d.keys)), row})
	if len(d.keys)+len(d.refs)*keyRefBytes >= d.limit {
		d.err = d.spill()
	}
}

func (d *duplicateFinder) key(r keyRef) []byte { return d.keys[r.start:r.end] }

func (d *duplicateFinder) sort() {
	slices.SortFunc(d.refs, func(a, b keyRef) int { return cmp.Or(bytes.Compare(d.key(a), d.key(b)), cmp.Compare(a.row, b.row)) })
}

// spill writes the buffer as a sorted run and empties it.
func (d *duplicateFinder) spill() (err error) {
	if d.file == nil {
		if d.file, err = newTempFile(); err != nil {
			return err
		}
	}
	d.sort()
	w := bufio.NewWriter(d.file)
	for _, r := range d.refs {
		record := binary.AppendUvarint(w.AvailableBuffer(), uint64(r.row))
		record = binary.AppendUvarint(record, uint64(r.end-r.start))
		_, _ = w.Write(append(record, d.key(r)...)) // Flush returns the error
	}
	if err := w.Flush(); err != nil {
		return err
	}
	end, err := d.file.Seek(0, io.SeekCurrent)
	d.ends, d.keys, d.refs = append(d.ends, end), d.keys[:0], d.refs[:0]
	return err
}

// finish returns the duplicates among the keys that were added, and removes the file.
func (d *duplicateFinder) finish() (*duplicateReport, error) {
	report := &duplicateReport{}
	switch {
	case d.err != nil:
	case d.file == nil:
		d.sort()
		for _, r := range d.refs {
			report.see(d.key(r), r.row)
		}
	default:
		if d.err = d.spill(); d.err == nil {
			d.err = d.merge(report)
		}
	}
	d.close()
	if d.err != nil {
		return nil, fmt.Errorf("the keys could not be checked for duplicates (TMPDIR names the directory for temporary files): %w", d.err)
	}
	return report, nil
}

// close releases the buffer and the file. It may be called twice.
func (d *duplicateFinder) close() {
	if d.file != nil {
		d.file.discard()
	}
	d.file, d.keys, d.refs = nil, nil, nil
}

// merge shows the records of all runs to a report, in order.
func (d *duplicateFinder) merge(report *duplicateReport) error {
	var runs runHeap
	start := int64(0)
	for _, end := range d.ends {
		run := &runReader{in: bufio.NewReaderSize(io.NewSectionReader(d.file, start, end-start), runReadBytes)}
		start = end
		if more, err := run.next(); err != nil {
			return err
		} else if more {
			heap.Push(&runs, run)
		}
	}
	for len(runs) > 0 {
		report.see(runs[0].key, runs[0].row)
		more, err := runs[0].next()
		switch {
		case err != nil:
			return err
		case more:
			heap.Fix(&runs, 0)
		default:
			heap.Pop(&runs)
		}
	}
	return nil
}

// runReader is a cursor in a sorted run.
type runReader struct {
	in  *bufio.Reader
	key []byte
	row int
}

// next reads the next record, and reports false at the end of the run.
func (r *runReader) next() (bool, error) {
	row, err := binary.ReadUvarint(r.in)
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	size, err := binary.ReadUvarint(r.in)
	if err != nil {
		return false, err
	}
	key, err := r.in.Peek(int(size))
	if err != nil {
		return false, err
	}
	r.key, r.row = append(r.key[:0], key...), int(row)
	_, err = r.in.Discard(len(key))
	return true, err
}

// runHeap orders runs by their current records.
type runHeap []*runReader

func (h *runHeap) Len() int      { return len(*h) }
func (h *runHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *runHeap) Push(run any)  { *h = append(*h, run.(*runReader)) }

func (h *runHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(a.row, b.row)) < 0
}

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// duplicateReport counts the rows whose key an earlier row has.
type duplicateReport struct {
	rows  int
	named []duplicateKey // those that come first in the file

	key   []byte // that was seen last
	first int    // its first row; 0 once it has been repeated
}

// duplicateKey is a key with the first two rows that have it.
type duplicateKey struct {
	key           string
	first, second int
}

// see takes the next record. Records come sorted by key, then by row.
func (r *duplicateReport) see(key []byte, row int) {
	if !bytes.Equal(key, r.key) {
		r.key, r.first = append(r.key[:0], key...), row
		return
	}
	r.rows++
	if r.first == 0 {
		return
	}
	at, _ := slices.BinarySearchFunc(r.named, row, func(d duplicateKey, row int) int { return cmp.Compare(d.second, row) })
	if at < maxDuplicatesNamed {
		r.named = slices.Insert(r.named, at, duplicateKey{string(key), r.first, row})
		r.named = r.named[:min(len(r.named), maxDuplicatesNamed)]
	}
	r.first = 0
}

// String counts the duplicates and names the first ones.
func (r *duplicateReport) String() string {
	var named []string
	for _, d := range r.named {
		named = append(named, fmt.Sprintf("%.60q in rows %d and %d", d.key, d.first, d.second))
	}
	if r.rows == 1 {
		return "1 row has the key of an earlier row: " + named[0]
	}
	return fmt.Sprintf("%d rows have the key of an earlier row, such as %s", r.rows, strings.Join(named, ", "))
}

// tempFile is a private temporary file. Where the system allows it, the file is unlinked at
// once, so that nothing is left if the process is killed.
type tempFile struct {
	*os.File
	unlinked bool
}

func newTempFile() (*tempFile, error) {
	f, err := os.CreateTemp("", "spacegrid-import-")
	if err != nil {
		return nil, err
	}
	return &tempFile{File: f, unlinked: os.Remove(f.Name()) == nil}, nil
}

// discard closes and removes the file. Its content is not needed, so errors do not matter.
func (f *tempFile) discard() {
	_ = f.Close()
	if !f.unlinked {
		_ = os.Remove(f.Name())
	}
}
