package resp

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid"
)

// textUnblocked is the reply to a blocking command whose connection or member is shutting down.
const textUnblocked = "UNBLOCKED The wait has ended with the connection."

// spaceClaim claims entries, which hides them for the lease, and replies with the entries and their
// tokens.
func spaceClaim(cs *connState, c Command) {
	def, a, ok := cs.parseSpaceCommand(c, "KEY", "MATCH", "WHERE", "ARGS", "LIMIT", "LEASE", "WAIT", "ALLOWSCAN")
	if !ok {
		return
	}
	if (a.key != nil) == a.matching {
		cs.error(textSyntax)
		return
	}
	o := grid.ClaimOptions{Lease: a.lease, Wait: a.wait, Limit: a.limit, AllowScan: a.allowScan}
	ctx, done := cs.waitContext(a.wait)
	var claims []*grid.Claim
	var err error
	if a.key != nil {
		var one *grid.Claim
		one, err = cs.commands.grid.Claim(ctx, def.Name, a.key, o)
		claims = []*grid.Claim{one}
	} else {
		claims, err = cs.commands.grid.ClaimMatch(ctx, def.Name, a.filter, o)
	}
	gone := ctx.Err() != nil
	done()
	switch {
	case err == nil, a.matching && len(claims) > 0:
		all := make([]entryReply, len(claims))
		for i, x := range claims {
			all[i] = entryReply{entry: x.Entry, claim: x}
		}
		cs.writeEntries(all, a.matching, err)
	case isNotFound(err) && a.matching:
		cs.out.Array(0)
	case isNotFound(err):
		cs.out.Null()
	case gone && !errors.Is(err, grid.ErrIndeterminate):
		cs.error(textUnblocked)
	default:
		cs.fail(err)
	}
}

// parseClaimCommand parses the arguments of a command on an existing claim: space, key, token and
// then options.
func (cs *connState) parseClaimCommand(c Command, allowed ...string) (name string, key []byte, t grid.Token, a spaceArgs, ok bool) {
	if refusal := a.parse(c.Args[4:], allowed...); refusal != "" {
		cs.error(refusal)
		return name, nil, t, a, false
	}
	t, err := grid.ParseToken(string(c.Args[3]))
	if err == nil {
		err = checkKey(c.Args[2])
	}
	if err != nil {
		cs.fail(err)
		return name, nil, t, a, false
	}
	return string(c.Args[1]), c.Args[2], t, a, true
}

// replySettled replies to an ack, nack or extend with OK or the error.
func (cs *connState) replySettled(err error) {
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.OK()
}

func spaceAck(cs *connState, c Command) {
	if name, key, t, _, ok := cs.parseClaimCommand(c); ok {
		cs.replySettled(cs.commands.grid.Ack(cs.ctx, name, key, t))
	}
}

func spaceNack(cs *connState, c Command) {
	if name, key, t, a, ok := cs.parseClaimCommand(c, "DELAY", "UNCOUNTED"); ok {
		cs.replySettled(cs.commands.grid.Nack(cs.ctx, name, key, t, grid.NackOptions{Delay: a.delay, Uncounted: a.uncounted}))
	}
}

func spaceExtend(cs *connState, c Command) {
	if name, key, t, a, ok := cs.parseClaimCommand(c, "LEASE"); ok {
		cs.replySettled(cs.commands.grid.Extend(cs.ctx, name, key, t, a.lease))
	}
}
