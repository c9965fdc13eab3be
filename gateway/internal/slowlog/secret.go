package slowlog

import (
	"bytes"
	"slices"
)

// Redacted replaces an argument that must not be shown.
const Redacted = "(redacted)"

// secretSettings are the settings of Redis whose values are passwords. The port refuses them, but a refused command is
// logged too.
var secretSettings = []string{"requirepass", "masterauth", "masteruser", "primaryauth", "tls-key-file-pass", "tls-client-key-file-pass"}

// IsSecret reports whether argument i of a command may be a credential. It goes by position and not by syntax, so that
// a mistyped command reveals nothing either.
func IsSecret(args [][]byte, i int) bool {
	switch name := args[0]; {
	case i == 0:
		return false
	case is(name, "auth"):
		return true
	case is(name, "hello"):
		return i > 1 || len(args[i]) > 1 // all but the protocol version
	case is(name, "acl"), is(name, "command") && is(args[1], "getkeys"):
		return i > 1
	case is(name, "config"):
		return slices.ContainsFunc(secretSettings, func(setting string) bool { return is(args[i-1], setting) })
	}
	return false
}

func is(arg []byte, word string) bool {
	return len(arg) == len(word) && bytes.EqualFold(arg, []byte(word))
}
