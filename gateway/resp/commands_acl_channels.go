package resp

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// channelRules returns the rules that the channel modifiers of ACL SETUSER grant, and whether they first
// revoke the user's present ones. As in Redis, a channel is of use only together with the commands. A
// pattern that is neither a name nor a prefix grants nothing: such modifiers have always been accepted.
func channelRules(args [][]byte) (rules access.Rules, reset bool) {
	var names []string
	commands := false
	for _, arg := range args {
		switch word := strings.ToLower(string(arg)); word {
		case "resetchannels":
			names, reset = nil, true
		case "reset":
			names, commands = nil, false
		case "-@all", "nocommands":
			commands = false
		case "+@all", "allcommands", "+@pubsub":
			commands = true
		case "allchannels":
			names = append(names, "*")
		default:
			if name, ok := strings.CutPrefix(string(arg), "&"); ok && !strings.ContainsAny(name, `?[\`) {
				names = append(names, name)
			}
		}
	}
	for _, name := range names {
		if both, err := access.ParseRules("subscribe:"+name, "publish:"+name); err == nil && commands {
			rules = append(rules, both...)
		}
	}
	return rules, reset
}

// channelPatterns describes a user's rules for channels as ACL GETUSER does.
func channelPatterns(rules access.Rules) string {
	var patterns []string
	for _, r := range rules {
		if r.OnChannels() {
			patterns = append(patterns, "&"+r.Name)
		} else if r.Right == access.Grant {
			return "&*"
		}
	}
	slices.Sort(patterns)
	return strings.Join(slices.Compact(patterns), " ")
}
