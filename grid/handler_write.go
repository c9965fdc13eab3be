package grid

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/checked"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// writeHandler is the member's side of package checked: it runs the operations of a command in a transaction, so that the
// constraints are checked, and responds with the reply that a partition would give.
type writeHandler struct {
	router  *cluster.Router
	secured bool // its caller may have no right to the entries that the actions of foreign keys reach
}

func (h writeHandler) Serve(ctx context.Context, txn *Txn, request []byte) ([]byte, error) {
	var c space.Command
	if err := space.DecodeCommand(&c, request); err != nil {
		return nil, err
	}
	if err := c.Validate(); err != nil {
		return nil, err
	}
	// The caller may have created a space a moment ago, and nothing retries a call that its handler has failed.
	if last := h.router.State().LastSpace; slices.ContainsFunc(c.Ops, func(o space.Op) bool { return o.Space > last }) {
		if err := h.router.Agree(ctx); err != nil {
			return nil, err
		}
	}

	tx := txn.Tx
	reply, failed, err := h.run(tx, &c)
	if err != nil {
		refused, ok := errors.AsType[*space.Error](err)
		if !ok || refused.Code == space.CodeUnreachable || tx.broken != nil || tx.conflict != nil {
			return nil, err
		}
		if h.secured {
			refused = withoutOtherKeys(refused, tx, c.Ops)
		}
		tx.dropWrites()
		reply = checked.Aborted(len(c.Ops), failed, refused)
	}
	return reply.Append(nil), nil
}

// run returns the reply to a command, or the operation that aborts it and why.
func (h writeHandler) run(tx *Tx, c *space.Command) (reply space.Reply, failed int, err error) {
	reply = space.Reply{Failed: -1, Results: make([]space.Result, len(c.Ops))}
	for i := range c.Ops {
		writes := tx.writes
		reply.Results[i], err = h.apply(tx, &c.Ops[i])
		refused, ok := errors.AsType[*space.Error](err)
		switch {
		case err == nil:
		case !ok || !c.Independent || tx.writes != writes || tx.broken != nil || tx.conflict != nil:
			return reply, i, err
		default:
			reply.Results[i] = checked.Refused(refused)
		}
	}
	if err := checkWrites(tx); err != nil {
		return reply, blamed(c.Ops, err), err
	}
	for i := range c.Ops {
		if r := &reply.Results[i]; r.Version == checked.Written {
			left := tx.lookup(txnKey{c.Ops[i].Space, string(c.Ops[i].Key)}).entry.Value
			r.Entries = append(r.Entries, space.Entry{Value: space.Fingerprint(left)})
		}
	}
	return reply, -1, nil
}

// checkWrites does in advance what precedes a commit, so that a refusal by a constraint or by the database becomes a reply.
func checkWrites(tx *Tx) error {
	if err := tx.CheckConstraints(); err != nil {
		return err
	}
	if err := tx.requireVerdict(); err != nil || tx.verdict == nil {
		return err
	}
	return tx.source.asGrid().awaitVerdict()
}

// withoutOtherKeys returns an error that quotes no key of the transaction but those of its caller's operations.
func withoutOtherKeys(err *space.Error, tx *Tx, ops []space.Op) *space.Error {
	redacted := *err
	for _, x := range tx.order {
		if slices.ContainsFunc(ops, func(o space.Op) bool { return o.Space == x.key.space && string(o.Key) == x.key.key }) {
			continue
		}
		for _, quoted := range []string{fmt.Sprintf("entry %q", x.entry.Key), fmt.Sprintf("entry %.128q", x.entry.Key)} {
			redacted.Detail = strings.ReplaceAll(redacted.Detail, quoted, "an entry")
		}
	}
	return &redacted
}

// blamed returns the first write whose key an error quotes, or else the first operation.
func blamed(ops []space.Op, err error) int {
	text := []byte(err.Error())
	for i := range ops {
		if opWrites(ops[i]) && bytes.Contains(text, fmt.Appendf(nil, "entry %.128q", ops[i].Key)) {
			return i
		}
	}
	return 0
}

func (h writeHandler) apply(tx *Tx, o *space.Op) (space.Result, error) {
	def, known := h.router.State().SpaceByID(o.Space)
	if !known {
		return space.Result{}, fmt.Errorf("%w: this member has not heard of space %d", ErrUnavailable, o.Space)
	}
	o.Key = private.Space.StoredKey(def, o.Key)
	switch {
	case !checked.Supports(o):
		return space.Result{}, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("operation %d in a checked write", o.Code)}
	case o.Code == space.OpWrite && o.Mode == space.ModeUpsert && o.Flags == 0 && o.Match == 0 && len(o.Template)+len(o.Predicate) == 0:
		// It reads nothing first, so that it overwrites a row without an entry, as other plain writes do.
		return space.Result{Version: checked.Written}, tx.Write(def.Name, Entry{Key: o.Key, Value: o.Value, Kind: o.Kind, Lease: o.Lease})
	}
	x, err := meetCondition(tx, def, o)
	if err != nil {
		return space.Result{}, err
	}
	var r space.Result
	returns := o.Code == space.OpRead || o.Flags&space.FlagReturn != 0
	if returns && x.present {
		r.Entries = []space.Entry{x.asStored()}
	}
	switch o.Code {
	case space.OpCheck, space.OpRead:
		if x.present {
			r.Version = x.asStored().Version
		}
		return r, nil
	case space.OpTake:
		_, err = tx.remove(def.Name, o.Key, !returns)
		return r, err
	case space.OpRenew:
		x.lease, x.keepsLease = o.Lease, false
		tx.put(x, Entry{Key: x.entry.Key, Value: x.entry.Value, Kind: x.entry.Kind})
	case space.OpChange:
		r.Count = private.Space.CountMutations(x.fields(), o.Mutations)
		if err = declared.Conform(def, o); err == nil {
			_, err = tx.mutate(def, o, 0, false)
		}
		if returns {
			r.Entries = []space.Entry{x.asStored()}
		}
	default:
		err = overwrite(tx, x, o)
	}
	r.Version = checked.Written
	return r, err
}

// meetCondition reads the entry of an operation, and returns the error that a partition gives if it is not as required.
func meetCondition(tx *Tx, def *space.Definition, o *space.Op) (*txEntry, error) {
	e, err := checkedTx{tx}.Read(def, o.Key)
	if err != nil {
		return nil, err
	}
	x, conditional := tx.lookup(txnKey{def.ID, string(o.Key)}), len(o.Template)+len(o.Predicate) > 0
	optional := o.Code == space.OpCheck || o.Code == space.OpWrite && o.Mode != space.ModeUpdate || o.Code == space.OpChange && o.Flags&space.FlagCreate != 0
	switch {
	case e.Hidden && opWrites(*o):
		return nil, ErrClaimed
	case x.present && o.Code == space.OpWrite && o.Mode == space.ModeInsert:
		return nil, ErrExists
	case !x.present && !optional:
		return nil, ErrNotFound
	case o.Match != 0 && (!x.present || x.written || x.version != o.Match), o.Code == space.OpCheck && o.Match == 0 && x.present && !conditional:
		return nil, ErrConflict
	case conditional && !x.present:
		return nil, ErrNotFound
	case conditional && !space.MatchesBoth(o.Template, o.Predicate, x.entry.Kind, x.entry.Value):
		return nil, ErrUnmet
	}
	return x, nil
}

func overwrite(tx *Tx, x *txEntry, o *space.Op) error {
	lease, keeps := o.Lease, false
	if o.Flags&space.FlagKeepLease != 0 && x.present {
		lease, keeps = tx.leaseKept(x)
	}
	err := tx.Write(x.def.Name, Entry{Key: o.Key, Value: o.Value, Kind: o.Kind})
	if err == nil {
		x.lease, x.keepsLease = lease, keeps
	}
	return err
}

// asStored returns the entry as the result of an operation has it.
func (x *txEntry) asStored() space.Entry {
	e := space.Entry{Key: x.entry.Key, Value: x.entry.Value, Kind: x.entry.Kind, Version: x.version, Deadline: x.entry.Deadline}
	if x.written || x.version == 0 {
		e.Version = checked.Written
	}
	return e
}
