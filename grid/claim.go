package grid

import (
	"cmp"
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Token is the fencing token of a claim. Its text form is "epoch-number". Successive claims on an
// entry get increasing tokens, even across member failures. Send the token with writes to other
// systems so that they can detect a stale holder: see [space.Token.Compare].
type Token = space.Token

// ParseToken parses the text form of a token.
func ParseToken(s string) (Token, error) { return space.ParseToken(s) }

// ErrFenced is returned to the holder of a claim that has ended, because its lease expired or it
// was already acked or nacked. Another worker may hold the entry by now.
var ErrFenced = space.ErrFenced

// ErrClaimed is returned when you read, take or write a claimed entry by its key.
var ErrClaimed = space.ErrClaimed

// ClaimOptions configure a claim.
type ClaimOptions struct {
	// Lease is how long the claim lasts unless it is extended. 0 uses the space's claim lease, which
	// defaults to [space.DefaultClaimLease].
	Lease time.Duration
	// Wait is how long to block if there is no such entry. 0 does not block; Forever blocks until the
	// context ends.
	Wait      time.Duration
	Limit     int  // maximum number of entries; 0 means 1
	AllowScan bool // scan any number of entries if no index applies
}

// Claim is a time-limited reservation of an entry, like a message under a queue's visibility
// timeout. The entry is hidden from other clients while the claim lasts. Ack removes it; Nack or
// the expiry of the lease makes it visible again in its original position.
//
// Space, Entry.Key and Token are enough to ack or nack the claim from any process: see [Grid.Ack].
type Claim struct {
	Space    string
	Entry    Entry
	Token    Token
	Attempts int           // earlier claims of the entry that ended without an Ack
	Lease    time.Duration // counted from when the claim was granted

	g     *Grid
	space space.ID
}

// Claim claims the entry under a key. It returns ErrNotFound if there is none, and ErrClaimed if it
// is already claimed. With ClaimOptions.Wait it blocks until the entry is available.
func (g *Grid) Claim(ctx context.Context, spaceName string, key any, o ClaimOptions) (*Claim, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	e, err := g.handle.TakeKey(ctx, space.Op{Code: space.OpClaim, Space: def.ID, Lease: o.Lease, Wait: o.Wait}, key)
	if err != nil {
		return nil, err
	}
	return g.claimOf(&def, e, o.Lease), nil
}

// ClaimMatch claims entries that match a filter, or returns ErrNotFound. It selects entries as
// [Grid.TakeMatch] does, but only hides them for the duration of a lease. It spends at most about a
// quarter of the lease on filling its limit.
//
// Claims give at-least-once processing: if a holder dies, its leases expire and other workers get
// the entries.
func (g *Grid) ClaimMatch(ctx context.Context, spaceName string, f Filter, o ClaimOptions) ([]*Claim, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	return g.claimMatch(ctx, &def, f, o)
}

// claimMatch implements ClaimMatch for a resolved space.
func (g *Grid) claimMatch(ctx context.Context, def *space.Definition, f Filter, o ClaimOptions) ([]*Claim, error) {
	template, condition, err := filterFor(def, f)
	if err != nil {
		return nil, err
	}
	es, err := g.handle.AcquireMany(ctx, def, space.Op{
		Code: space.OpClaimMatch, Space: def.ID, Template: template, Predicate: condition,
		Limit: o.Limit, Lease: o.Lease, Wait: o.Wait, Flags: handle.ScanFlag(o.AllowScan),
	})
	if len(es) == 0 {
		return nil, err
	}
	claims := make([]*Claim, len(es))
	for i, e := range es {
		claims[i] = g.claimOf(def, e, o.Lease)
	}
	return claims, err
}

func (g *Grid) claimOf(def *space.Definition, e space.Entry, lease time.Duration) *Claim {
	return &Claim{
		Space: def.Name, Entry: typed.Detach(entryOf(e)), Token: e.Token, Attempts: e.Attempts,
		Lease: cmp.Or(lease, def.ClaimLease, space.DefaultClaimLease), g: g, space: def.ID,
	}
}

// NackOptions configure how a claimed entry is released.
type NackOptions struct {
	Delay time.Duration // how long the entry stays hidden; 0 makes it visible at once
	// Uncounted keeps the claim from counting towards the space's limit on attempts. Use it if the
	// holder did not try to process the entry.
	Uncounted bool
}

// Ack marks the work as done: it ends the claim and removes the entry. If the claim has already
// ended, it returns ErrFenced and changes nothing.
func (g *Grid) Ack(ctx context.Context, spaceName string, key []byte, t Token) error {
	return g.settleClaim(ctx, spaceName, key, space.Op{Code: space.OpAck, Token: t})
}

// Nack ends a claim, applies the given mutations, if any, and makes the entry visible again in its
// original position. An entry with no attempts left moves to the dead-letter space instead.
//
// Nack returns ErrFenced if the claim has already ended, or the error of a mutation. In both cases
// nothing has changed.
func (g *Grid) Nack(ctx context.Context, spaceName string, key []byte, t Token, o NackOptions, parts ...ChangePart) error {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return err
	}
	op := space.Op{Code: space.OpNack}
	if len(parts) > 0 {
		if op, err = typed.ChangeOp(space.OpNack, &def, parts); err != nil {
			return err
		}
		if op.Match != 0 || op.Lease != 0 || op.Flags != space.FlagReturn || op.Template != nil || op.Predicate != nil {
			return &space.Error{Code: space.CodeInvalid, Detail: "a nack takes mutations only", Hint: "the token is its condition"}
		}
		if err := g.validateOp(&op); err != nil {
			return err
		}
	}
	op.Flags, op.Kind, op.Token, op.Lease = 0, 0, t, o.Delay
	if o.Uncounted {
		op.Flags = space.FlagUncounted
	}
	return g.settleClaim(ctx, spaceName, key, op)
}

// Extend renews a claim so that it expires after lease, counted from now. 0 uses the space's claim
// lease. It returns ErrFenced if the claim has already ended.
func (g *Grid) Extend(ctx context.Context, spaceName string, key []byte, t Token, lease time.Duration) error {
	return g.settleClaim(ctx, spaceName, key, space.Op{Code: space.OpExtend, Token: t, Lease: lease})
}

// settleClaim executes an ack, nack or extension. The token identifies the claim; the key only
// selects the partition.
func (g *Grid) settleClaim(ctx context.Context, spaceName string, key []byte, op space.Op) error {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return err
	}
	if len(key) == 0 {
		return &space.Error{Code: space.CodeInvalid, Detail: "a claim without a key", Hint: "give the key of the entry that was claimed"}
	}
	op.Space = def.ID
	_, err = g.handle.AcquireIn(ctx, def.PartitionOf(private.Space.StoredKey(&def, key), g.Partitions()), op)
	return err
}

// Ack removes the entry: see [Grid.Ack].
func (c *Claim) Ack(ctx context.Context) error { return c.g.Ack(ctx, c.Space, c.Entry.Key, c.Token) }

// Nack releases the entry: see [Grid.Nack].
func (c *Claim) Nack(ctx context.Context, o NackOptions, parts ...ChangePart) error {
	return c.g.Nack(ctx, c.Space, c.Entry.Key, c.Token, o, parts...)
}

// Extend renews the claim for lease, counted from now: see [Grid.Extend].
func (c *Claim) Extend(ctx context.Context, lease time.Duration) error {
	return c.g.Extend(ctx, c.Space, c.Entry.Key, c.Token, lease)
}
