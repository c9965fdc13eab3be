//go:build proof

package sites

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/timed"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// labelPattern finds the label of a write in a key or an element.
var labelPattern = regexp.MustCompile(`op\d+`)

// item is every entry of the load that is no structure.
type item struct {
	ID string `grid:"id,key" json:"id"`
	// N is a counter, a balance, or the amount of a transfer From one account To another.
	N    int64  `grid:"n"    json:"n"`
	From string `grid:"from" json:"from"`
	To   string `grid:"to"   json:"to"`
	Pad  string `grid:"pad"  json:"pad"`
}

// entry is what a site holds under a key.
type entry struct {
	item
	version space.Seq
	leased  bool
	// elements has a line of JSON for each.
	elements string
}

// state is the entries of the load by "space/key".
type state map[string]entry

// observe reads a snapshot of a site, which may be sealed.
func (s *stage) observe(g *grid.Grid) (all state) {
	s.Helper()
	await(s, "read a snapshot", func(ctx context.Context) (err error) {
		all, err = readState(ctx, g)
		return err
	})
	return all
}

func readState(ctx context.Context, g *grid.Grid) (state, error) {
	if err := g.Router().Agree(ctx); err != nil {
		return nil, err
	}
	cut, err := cluster.NewSnapshots(g.Router(), nil).Take(ctx)
	if err != nil {
		return nil, err
	}
	defer cut.Release()
	all := state{}
	for _, def := range g.Router().State().Spaces {
		if !judged(def.Name) {
			continue
		}
		for page, err := range cut.Scan(ctx, snapshot.Query{Space: def.ID, Archive: true, Hidden: true}) {
			if err == nil {
				err = cut.Expand(ctx, def.ID, page, func(e *space.Entry) error { return all.add(def.Name, e) }, func(root *space.Entry, page []structure.Element) error {
					all.addElements(def.Name, root, page)
					return nil
				})
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// judged reports whether a space has entries that stay.
func judged(name string) bool {
	return !strings.HasPrefix(name, "spacegrid.") && name != briefSpace && name != fillerSpace && name != timed.Space
}

func (s state) add(name string, e *space.Entry) error {
	x := entry{version: e.Version, leased: e.Deadline != space.Never}
	if e.Kind == space.KindFields {
		text, err := msgp.AppendJSON(nil, e.Value)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(text, &x.item); err != nil {
			return err
		}
		x.Pad = fmt.Sprint(len(x.Pad), " bytes")
	}
	s[name+"/"+string(e.Key)] = x
	return nil
}

func (s state) addElements(name string, root *space.Entry, page []structure.Element) {
	x := s[name+"/"+string(root.Key)]
	lines := []byte(x.elements)
	for _, element := range page {
		lines = append(structjson.AppendElement(lines, root.Kind, element), '\n')
	}
	x.elements = string(lines)
	s[name+"/"+string(root.Key)] = x
}

// without returns the entries whose keys another state lacks.
func (s state) without(other state) state {
	rest := maps.Clone(s)
	maps.DeleteFunc(rest, func(key string, _ entry) bool { _, ok := other[key]; return ok })
	return rest
}

// differences lists the entries of s that another state lacks, or has in another form.
func (s state) differences(other state, versions bool) (faults []string) {
	for key, want := range s {
		got, ok := other[key]
		if !versions {
			got.version = want.version
		}
		if !ok || got != want {
			faults = append(faults, fmt.Sprintf("%s is %.200v (exists: %t), want %.200v", key, got, ok, want))
		}
	}
	return faults
}

// holdings is the effects of the load, as far as a state or a tail shows them.
type holdings struct {
	// facts counts how often each labelled write is there, by "space/key" or "space/key label".
	facts    map[string]int
	counters map[string]int64
}

func (s state) holdings() holdings {
	h := holdings{facts: map[string]int{}, counters: map[string]int64{}}
	for key, e := range s {
		if h.counters[key] = e.N; labelPattern.MatchString(key) {
			h.facts[key]++
		}
		for _, label := range labelPattern.FindAllString(e.elements, -1) {
			h.facts[key+" "+label]++
		}
	}
	return h
}

// tailLine is a line of spacegrid site tail, as the manual describes it. The test does not use the product's reader.
type tailLine struct {
	Revoked *struct {
		User string `json:"user"`
	} `json:"revoked"`
	Entry *struct {
		Space   string            `json:"space"`
		Key     json.RawMessage   `json:"key"`
		Fork    *tailValue        `json:"fork"`
		Lost    *tailValue        `json:"lost"`
		Skip    string            `json:"skip"`
		Put     []json.RawMessage `json:"put"`
		Removed []json.RawMessage `json:"removed"`
	} `json:"entry"`
}

type tailValue struct {
	Version space.Seq `json:"version"`
	Fields  item      `json:"fields"`
}

func (v *tailValue) n() int64 {
	if v == nil {
		return 0
	}
	return v.Fields.N
}

func (l *tailLine) key() string { return l.Entry.Space + "/" + strings.Trim(string(l.Entry.Key), `"`) }

func parseTail(text []byte) (lines []tailLine, err error) {
	for b := range bytes.Lines(text) {
		var l tailLine
		if err := json.Unmarshal(b, &l); err != nil {
			return nil, err
		}
		lines = append(lines, l)
	}
	return lines, nil
}

// addTail adds what a tail says has happened after the fork.
func (h holdings) addTail(lines []tailLine) {
	for i := range lines {
		e := lines[i].Entry
		if e == nil || !judged(e.Space) {
			continue
		}
		key := lines[i].key()
		switch h.counters[key] += e.Lost.n() - e.Fork.n(); {
		case !labelPattern.MatchString(key):
		case e.Lost == nil:
			h.facts[key] = 0
		case e.Fork == nil:
			h.facts[key]++
		}
		for _, x := range e.Put {
			h.facts[key+" "+labelPattern.FindString(string(x))]++
		}
		for _, x := range e.Removed {
			h.facts[key+" "+labelPattern.FindString(string(x))] = 0
		}
	}
}
