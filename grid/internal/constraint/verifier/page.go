package verifier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// verifyPage checks some entries against one constraint. Batched reads and inserts settle nearly all of them, and each of the
// others gets a transaction.
func (v *Verifier) verifyPage(ctx context.Context, def *space.Definition, rule *space.Constraint, page []space.Entry) (err error) {
	var unsettled [][]byte
	switch rule.Kind {
	case space.Unique:
		unsettled, err = v.reserve(ctx, def, rule, page)
	case space.ForeignKey:
		unsettled, err = v.findParents(ctx, def, rule, page)
	default:
		return checkEntries(def, rule, page)
	}
	for i := 0; i < len(unsettled) && err == nil; i++ {
		err = v.Transact(ctx, func(tx constraint.Txn) error { return constraint.Verify(tx, def, rule, unsettled[i]) })
	}
	return err
}

func checkEntries(def *space.Definition, rule *space.Constraint, page []space.Entry) error {
	only := *def
	only.Constraints = []space.Constraint{*rule}
	private.Space.SetCounters(&only.Source, counter.Set{}) // a row may be beyond a declared bound
	private.Space.SetRules(&only.Source, sqlrule.Set{})    // and beyond a rule, which is only for writes
	checks := private.Space.EntryChecks(&only)
	for i := range page {
		if err := checks(def.Name, page[i].Key, nil, page[i].Value); err != nil {
			return err
		}
	}
	return nil
}

// reserve inserts the reservations that are absent, and returns the keys of the entries whose reservation names another.
// An entry may have lost its value since it was read; its reservation is then merely stale.
func (v *Verifier) reserve(ctx context.Context, def *space.Definition, u *space.Constraint, page []space.Entry) (unsettled [][]byte, err error) {
	reservations, ok := v.Router.State().Space(private.ReservationSpace)
	if !ok {
		return nil, space.ErrNoSpace
	}
	var lookups []*router.Lookup
	var holders [][]byte
	for i := range page {
		if key := constraint.Reservation(def, u, page[i].Value); key != nil {
			lookups, holders = append(lookups, v.lookup(reservations.ID, key)), append(holders, page[i].Key)
		}
	}
	if err := v.read(ctx, lookups); err != nil {
		return nil, err
	}
	inserts := map[space.PartitionID][]space.Op{}
	for i, l := range lookups {
		if l.Found.Code != space.OK {
			inserts[l.Partition] = append(inserts[l.Partition], space.Op{Code: space.OpWrite, Mode: space.ModeInsert, Space: l.Space, Key: l.Key, Value: holders[i]})
		} else if !bytes.Equal(l.Found.Entry.Value, holders[i]) {
			unsettled = append(unsettled, holders[i])
		}
	}
	refused, err := v.insert(ctx, inserts)
	return append(unsettled, refused...), err
}

// insert returns the values of the inserts that have had no effect.
func (v *Verifier) insert(ctx context.Context, inserts map[space.PartitionID][]space.Op) (refused [][]byte, err error) {
	var calls []*router.Call
	for p, ops := range inserts {
		for some := range slices.Chunk(ops, pageEntries) {
			calls = append(calls, &router.Call{Partition: p, Ops: some, Independent: true})
		}
	}
	if err := v.do(ctx, calls); err != nil {
		return nil, err
	}
	for _, c := range calls {
		for i := range c.Reply.Results {
			if c.Reply.Results[i].Code != space.OK {
				refused = append(refused, c.Ops[i].Value)
			}
		}
	}
	return refused, nil
}

// findParents returns the keys of the entries whose parent a read by key does not find, or finds with a lease.
func (v *Verifier) findParents(ctx context.Context, def *space.Definition, rule *space.Constraint, page []space.Entry) (unsettled [][]byte, err error) {
	parent, exists := v.Router.State().Space(rule.Parent)
	if !exists {
		parent = &space.Definition{}
	}
	fields := constraint.ParentFields(parent, def, rule)
	var lookups []*router.Lookup
	var children []*space.Entry
	for i := range page {
		switch key, refers := constraint.ParentKey(parent, fields, rule, page[i].Value); {
		case !refers:
		case !exists:
			broken := &space.ConstraintError{Space: def.Name, Name: rule.Name, Kind: rule.Kind}
			return nil, private.Space.Because(broken, "entry %.128q refers to space %q, which does not exist", page[i].Key, rule.Parent)
		case key == nil:
			unsettled = append(unsettled, page[i].Key)
		default:
			lookups, children = append(lookups, v.lookup(parent.ID, key)), append(children, &page[i])
		}
	}
	if err := v.read(ctx, lookups); err != nil {
		return nil, err
	}
	for i, l := range lookups {
		if !constraint.IsParent(parent, fields, rule, children[i].Value, l.Found.Entry.Value) || constraint.Vanishes(parent, l.Found.Entry.Deadline != space.Never) {
			unsettled = append(unsettled, children[i].Key)
		}
	}
	return unsettled, nil
}

func (v *Verifier) lookup(id space.ID, key []byte) *router.Lookup {
	return &router.Lookup{Get: rpc.Get{Partition: v.Router.State().PartitionOf(id, key), Space: id, Key: key}}
}

// read runs lookups, and returns the first error other than that of an absent entry.
func (v *Verifier) read(ctx context.Context, lookups []*router.Lookup) error {
	if len(lookups) > 0 {
		v.Router.Read(ctx, rpc.Linearizable, lookups)
	}
	for _, l := range lookups {
		if err := errors.Join(l.Err, l.Found.Code.Err()); err != nil && l.Found.Code != space.CodeNotFound {
			return fmt.Errorf("read %q: %w", l.Key, err)
		}
	}
	return nil
}
