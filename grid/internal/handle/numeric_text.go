package handle

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

const (
	// textSampleEntries is how many entries are read to find the fields that hold numbers as text.
	textSampleEntries = 8
	// textSampleAge is how long the finding is kept, so that a space costs one small read in that time.
	textSampleAge = time.Minute
)

// textSample is what a sample of a space has shown. It is immutable.
type textSample struct {
	paths []string
	times map[string]string // as of declared.TimeText
	taken time.Time
}

// textField names a field whose warning has been logged.
type textField struct {
	space space.ID
	path  string
}

// NumericTextWarning implements grid.Grid.QueryWarning for an encoded condition.
func (h *Handle) NumericTextWarning(ctx context.Context, id space.ID, template, condition []byte, sorted ...string) string {
	if def, path := h.numericText(ctx, id, condition, sorted); def != nil {
		return declared.NumericTextWarning(def, path)
	}
	if def, path, word := h.timeText(ctx, id, template, condition); def != nil {
		return declared.TimeTextWarning(def, path, word)
	}
	if def, ok := h.Router.State().SpaceByID(id); ok {
		if f := declared.CollatedField(def, condition, sorted); f != nil {
			return declared.CollationWarning(def, *f)
		}
	}
	return ""
}

// WarnOfNumericText logs that warning once for each field, since iterators and Redis replies cannot carry it.
func (h *Handle) WarnOfNumericText(ctx context.Context, id space.ID, condition []byte, sorted ...string) {
	h.warnOfCollation(id, condition, sorted)
	def, path := h.numericText(ctx, id, condition, sorted)
	if def == nil {
		return
	}
	if _, warned := h.hints.numericTextWarned.LoadOrStore(textField{id, path}, struct{}{}); !warned {
		cmp.Or(h.Log, h.Host.Logger(), slog.Default()).Warn("a search compares numbers as text", "space", def.Name, "hint", declared.NumericTextWarning(def, path))
	}
}

func (h *Handle) warnOfCollation(id space.ID, condition []byte, sorted []string) {
	def, ok := h.Router.State().SpaceByID(id)
	if !ok {
		return
	}
	f := declared.CollatedField(def, condition, sorted)
	if f == nil {
		return
	}
	if _, warned := h.hints.numericTextWarned.LoadOrStore(textField{id, f.Path}, struct{}{}); !warned {
		cmp.Or(h.Log, h.Host.Logger(), slog.Default()).Warn("a search orders text without its collation", "space", def.Name, "hint", declared.CollationWarning(def, *f))
	}
}

// WarnOfTimeText is WarnOfNumericText for text that is compared with a time.
func (h *Handle) WarnOfTimeText(ctx context.Context, id space.ID, template, condition []byte) {
	def, path, word := h.timeText(ctx, id, template, condition)
	if def == nil {
		return
	}
	if _, warned := h.hints.numericTextWarned.LoadOrStore(textField{id, path}, struct{}{}); !warned {
		cmp.Or(h.Log, h.Host.Logger(), slog.Default()).Warn("a search compares text with a time", "space", def.Name, "hint", declared.TimeTextWarning(def, path, word))
	}
}

// timeText returns a field of undeclared text that a query compares with a time, and the type to declare, or a nil definition.
func (h *Handle) timeText(ctx context.Context, id space.ID, template, condition []byte) (def *space.Definition, path, word string) {
	def, ok := h.Router.State().SpaceByID(id)
	sample, fresh := h.keptTextSample(id)
	if !ok || fresh && len(sample.times) == 0 {
		return nil, "", ""
	}
	for _, path := range declared.TimePaths(template, condition) {
		if !declared.ComparesAsStored(def, path) {
			continue
		}
		if !fresh {
			sample, fresh = h.takeTextSample(ctx, id), true
		}
		if word := sample.times[path]; word != "" {
			return def, path, word
		}
	}
	return nil, "", ""
}

// numericText returns a field of undeclared numeric text that a query compares or sorts by, or nil and "".
func (h *Handle) numericText(ctx context.Context, id space.ID, condition []byte, sorted []string) (*space.Definition, string) {
	def, ok := h.Router.State().SpaceByID(id)
	sorted = slices.DeleteFunc(slices.Clone(sorted), func(path string) bool { return path == "" })
	if !ok || len(condition) == 0 && len(sorted) == 0 {
		return nil, ""
	}
	sample, fresh := h.keptTextSample(id)
	if fresh && len(sample.paths) == 0 {
		return nil, ""
	}
	for _, path := range append(declared.ComparedPaths(condition), sorted...) {
		if path = strings.TrimPrefix(path, "-"); path == def.Key || !declared.Untyped(def, path) {
			continue
		}
		if !fresh {
			sample, fresh = h.takeTextSample(ctx, id), true
		}
		if slices.Contains(sample.paths, path) {
			return def, path
		}
	}
	return nil, ""
}

func (h *Handle) keptTextSample(id space.ID) (sample textSample, fresh bool) {
	kept, _ := h.hints.textSamples.Load(id)
	sample, ok := kept.(textSample)
	return sample, ok && time.Since(sample.taken) < textSampleAge
}

// takeTextSample reads from the nearest replicas. If that fails, the query that follows reports why.
func (h *Handle) takeTextSample(ctx context.Context, id space.ID) textSample {
	for _, partitions := range h.Router.Groups() {
		if len(partitions) == 0 {
			continue
		}
		m, err := h.Router.Match(ctx, rpc.Local, rpc.Match{Space: id, Partitions: partitions, Limit: textSampleEntries})
		if err != nil {
			break
		}
		if len(m.Entries) > 0 {
			sample := textSample{declared.NumericText(m.Entries), declared.TimeText(m.Entries), time.Now()}
			h.hints.textSamples.Store(id, sample)
			return sample
		}
	}
	return textSample{}
}
