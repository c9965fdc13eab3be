package access

// PortUnit is the unit whose handler runs a port's transaction on a leader. Such a call states its own
// rights, so no rule allows it and only members can make it.
const PortUnit = "(port)"

// Delegate returns a principal with the rules that another member has found for a user. Its refusals
// are not audited: that member repeats a refused request by itself.
func (g *Gate) Delegate(user string, rules Rules) *Who {
	return &Who{gate: g, user: user, delegated: &Pass{Rules: rules, of: g.edition.Load()}}
}
