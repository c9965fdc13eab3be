package space

import (
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// From LevelStructures on, an entry may be the root of a structure: see package internal/encoding/structure. This file
// prepares and installs operations on its elements. Everything else treats the root as an ordinary entry.
//
// A command edits a private copy of the structure, so an abort has nothing to undo. Its edits become changes,
// followed by the change of the root. The removal of a root stands for the removal of all its elements. A
// structure never turns into another entry: its removal comes first, with the cause Replaced, and the entry that is
// then Written has the same Order.

// IsStructure reports whether an entry of the kind is the root of a structure.
func (k Kind) IsStructure() bool { return k > KindFields }

// elementEdits is what one command has done to the elements under a key.
type elementEdits struct {
	structure.Editor
	requests [][]byte // while a transaction is prepared: those that have changed something, to be repeated at its commit
}

// readsStructure reports whether an operation is an OpStructure that changes nothing.
func (o *Op) readsStructure() bool { return o.Code == OpStructure && structure.IsRead(o.Value) }

// decodeRequest is structure.Decode, or what reuses its memory.
type decodeRequest func([]byte) (structure.Request, error)

// requestDecoder returns a decoder that the operations of a command share.
func (c *Command) requestDecoder() decodeRequest {
	if len(c.Ops) > 1 && c.Ops[0].Code == OpStructure {
		return new(structure.Coder).Decode
	}
	return structure.Decode
}

func (o *Op) validateStructure(decode decodeRequest) *Error {
	switch _, err := decode(o.Value); {
	case errors.Is(err, structure.ErrTooLarge):
		return &Error{Code: CodeTooLarge, Detail: err.Error(), Hint: "nothing was changed; split it"}
	case err != nil:
		return &Error{Code: CodeInvalid, Detail: err.Error()}
	case o.Match != 0 || o.conditional() || len(o.Mutations) > 0 || o.Lease < Forever:
		return &Error{Code: CodeInvalid, Detail: "an operation on a structure with a condition, mutations or a negative lease"}
	}
	return nil
}

// CheckStructures returns an *Error if the space cannot hold structures.
func (d *Definition) CheckStructures() error {
	if d.holdsStructures() {
		return nil
	}
	return &Error{
		Code: CodeInvalid, Detail: "space \"" + d.Name + "\" cannot hold lists, sets, sorted sets, maps or streams",
		Hint: "nothing was changed; use a partitioned space of shape any, without a routing field or a reader",
	}
}

func (d *Definition) holdsStructures() bool {
	return d.Shape == ShapeAny && d.Mode == Partitioned && d.Routing == "" && !d.Source.bound()
}

func (p *Partition) prepareStructure(sp *entries, o *Op, i int) Code {
	req, err := p.prep.requests.Decode(o.Value)
	switch {
	case err != nil || p.Level() < LevelStructures, p.Level() < LevelEviction && structure.NeedsLevel16(req):
		return CodeInvalid
	case p.prep.work.Exhausted():
		return CodeTooLarge
	}
	deadline, code := p.grant(sp, o.Lease)
	if code != OK {
		return code
	}
	e, n, code := p.reach(sp, o.Key)
	kind, writes := Kind(structure.KindOf(req)), structure.Writes(req)
	switch {
	case code != OK:
		return code
	case e.hidden:
		return CodeClaimed
	case e.exists && e.entry.Kind == KindFields && kind == KindMap && !writes:
		p.prep.results[i].Entries, p.prep.made[i] = p.prep.list(e.entry), n
		return OK
	case writes && !sp.def.holdsStructures():
		return CodeInvalid
	case writes && p.guarded(sp, kind, nil) != OK:
		return CodeLocked
	}
	r, code := p.edit(e, req, deadline)
	if p.prep.cut = r.More && !writes; p.prep.cut {
		code = CodeTooLarge // the sender reads it in pages instead
	}
	if code != OK {
		return code
	}
	if r.Changed && e.exists {
		p.prep.results[i].Version, p.prep.made[i] = unnumbered, n
	}
	p.prep.results[i].Entries = p.prep.list(Entry{Kind: kind, Value: r.Append(nil)})
	return OK
}

// edit runs a request on the entry of an effect. deadline is that of a structure that it creates.
func (p *Partition) edit(e *effect, req structure.Request, deadline Time) (structure.Result, Code) {
	kind := Kind(structure.KindOf(req))
	converts := e.exists && e.entry.Kind == KindFields && kind == KindMap
	if e.exists && e.entry.Kind != kind && !converts {
		return structure.Result{}, CodeWrongKind
	}
	x := e.elements
	if x == nil {
		if x = p.prep.newEdits(); converts {
			p.prep.loadFields(x, e.entry.Value)
		} else if e.exists {
			x.Reset(e.space.structures.get(e.entry.Order).structure)
		}
	}
	r, refusal := x.Do(req)
	if p.prep.work = p.prep.work.Add(r.Work); refusal != structure.Accepted || !r.Changed {
		return r, Code(refusal)
	}
	if !x.Exists() {
		e.remove(Deleted)
		return r, OK
	}
	if !e.exists {
		e.entry.Deadline = deadline
	}
	p.prep.record(x, req)
	start, replaced := len(p.prep.values), e.replaced || converts
	p.prep.values = x.AppendRoot(p.prep.values)
	e.write(kind, slices.Clip(p.prep.values[start:]))
	e.elements, e.replaced = x, replaced
	return r, OK
}

// newEdits returns empty scratch, which is reused after the command.
func (pr *prepared) newEdits() *elementEdits {
	if pr.editing == len(pr.editors) {
		pr.editors = append(pr.editors, new(elementEdits))
	}
	pr.editing++
	return pr.editors[pr.editing-1]
}

func (pr *prepared) resetEdits() {
	for _, x := range pr.editors[:pr.editing] {
		if x.Reset(nil); cap(x.Edits) > maxScratchEdits {
			x.Edits = nil
		}
		x.requests = nil
	}
	if pr.editing, pr.work, pr.cut = 0, (structure.Work{}), false; len(pr.editors) > maxScratchEdits {
		pr.editors = nil
	}
}

func (pr *prepared) record(x *elementEdits, req structure.Request) {
	if pr.preparing {
		x.requests = append(x.requests, structure.Encode(nil, req))
	}
}

// loadFields starts a map from the fields of an entry.
func (pr *prepared) loadFields(x *elementEdits, fields []byte) {
	for chunk := range slices.Chunk(structure.FieldElements(fields), structure.MaxEdits) {
		load := &structure.Load{Kind: structure.Map, Elements: chunk}
		r, _ := x.Do(load)
		pr.work = pr.work.Add(r.Work)
		pr.record(x, load)
	}
}

// replacesStructure reports whether a stored structure makes way for another entry.
func (e *effect) replacesStructure() bool {
	return e.replaced && e.existed && e.exists && kindOf(e.old).IsStructure()
}

// elementChanges returns how many changes precede that of the entry itself.
func (e *effect) elementChanges() (n int) {
	if e.replacesStructure() {
		n++
	}
	if e.elements != nil {
		n += len(e.elements.Edits)
	}
	return n
}

// installStructure is installEffect for an entry that is or was a structure. left is the number of changes of the
// command from its first one on, and it returns the number after its last.
func (p *Partition) installStructure(x *effect, left int) int {
	sp := x.space
	ch := Change{Space: sp.def.ID, Key: x.entry.Key, Previous: x.before(), Order: x.entry.Order, At: p.clock, Txn: p.prep.txn}
	if left--; x.replacesStructure() {
		// The record is overwritten and keeps its order, so that a reader never finds the key absent.
		p.seq++
		ch.Seq, ch.Op, ch.Cause, ch.Kind, ch.More = p.seq, Removed, Replaced, p.removedKind(sp, x.old), left
		p.log.append(&ch)
		ch.Cause, ch.Previous, x.recreated = NoCause, 0, true
		left--
	}
	if !x.exists || !x.entry.Kind.IsStructure() {
		p.installEffect(x, left)
		if x.recreated {
			sp.structures.set(ch.Order, 0, nil)
		}
		return left
	}
	if ch.Kind = x.entry.Kind; !x.existed {
		ch.Order = sp.nextOrder
	}
	s := sp.structures.get(ch.Order).structure
	if x.elements != nil {
		for _, edit := range x.elements.Edits {
			p.seq++
			ch.Seq, ch.Op, ch.Element, ch.Value, ch.More = p.seq, ChangeOp(edit.Op), edit.ID, edit.Value, left
			p.log.append(&ch)
			left--
		}
		s = x.elements.Structure()
	}
	sp.structures.set(ch.Order, p.seq+1, s)
	p.installEffect(x, left)
	p.readers.notify(ch.Space, ch.Key)
	return left
}

// removedKind returns the Kind of the change that removes a record, and tells those who wait for a structure.
func (p *Partition) removedKind(sp *entries, r arena.Record) Kind {
	if kind := kindOf(r); kind.IsStructure() {
		p.readers.notify(sp.def.ID, r.Key())
		return kind
	}
	return 0
}

// Elements returns the structure of an entry that Get has returned, or nil if the entry has changed since. Any
// goroutine may call it. Applications do not need it.
func (p *Partition) Elements(id ID, e *Entry) *structure.Structure {
	if sp := p.space(id); sp != nil {
		return sp.structures.current().of(e)
	}
	return nil
}

// Notify makes Apply call changed when it modifies or removes the structure under a key, until stop is called.
// changed must not block. Only the goroutine that applies may call Notify and stop. Applications do not need it.
func (p *Partition) Notify(id ID, key []byte, changed func()) (stop func()) {
	r, k := &p.readers, entryKey{id, string(key)}
	if r.notified == nil {
		r.notified = map[entryKey][]*func(){}
	}
	r.notified[k] = append(r.notified[k], &changed)
	return func() {
		if r.notified[k] = slices.DeleteFunc(r.notified[k], func(f *func()) bool { return f == &changed }); len(r.notified[k]) == 0 {
			delete(r.notified, k)
		}
	}
}

func (r *readerState) notify(id ID, key []byte) {
	for _, changed := range r.notified[entryKey{id, string(key)}] {
		(*changed)()
	}
}
