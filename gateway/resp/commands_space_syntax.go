package resp

import "strings"

const (
	filterSyntax = "[MATCH object] [WHERE condition [ARGS array]]"
	ifSyntax     = "[VERSION v] [IF condition [ARGS array]]"
	// termsSyntax lists the space options that can also be changed after creation.
	termsSyntax = "[INDEX name field ...] [ORDERED name field ...] [FIELD path type]\n[CLAIMLEASE ms] [ATTEMPTS n] [DEADLETTER space] [MEMORYLIMIT bytes]\n[EVICT policy] [MAXSIZE bytes] [OFFLINEFOR ms]"
)

// spaceSyntax holds the syntax of each SPACE command, as shown in errors, COMMAND DOCS and
// docs/redis-commands.md. A newline marks where the page wraps the line.
var spaceSyntax = map[string][]string{
	"space.ack":       {"space key token"},
	"space.aggregate": {"space " + filterSyntax + " [BY path] ... [COLUMN text] ...\n[HAVING condition] [ORDER name] ... [LIMIT n] [LOCAL | CONSISTENT] [ARCHIVE]"},
	"space.alter":     {"space " + termsSyntax + "\n[DROPINDEX name] [DROPFIELD path] [LEASE ms]"},
	"space.call":      {"unit handler key json [ID id]"},
	"space.change":    {"space KEY key [CREATE] " + ifSyntax + " mutation ...", "space " + filterSyntax + " [LIMIT n] [ALLOWSCAN]\nmutation ..."},
	"space.claim":     {"space KEY key [LEASE ms] [WAIT ms]", "space " + filterSyntax + " [LIMIT n] [ALLOWSCAN]\n[LEASE ms] [WAIT ms]"},
	"space.count":     {"space " + filterSyntax + " [ALLOWSCAN] [ARCHIVE]\n[CONSISTENT]"},
	"space.create":    {"space [TOGETHER] [SHAPE any|fields|bytes] [KEY field] [LEASE ms] [SCANLIMIT n]\n[GROUP field] [ROUTING field] [MODE partitioned|replicated|eventual]\n" + termsSyntax},
	"space.describe":  {"space"},
	"space.drop":      {"space YES"},
	"space.explain":   {"space " + filterSyntax + " [LIMIT n] [ALLOWSCAN]"},
	"space.extend":    {"space key token [LEASE ms]"},
	"space.list":      {""},
	"space.nack":      {"space key token [DELAY ms] [UNCOUNTED]"},
	"space.query":     {"space " + filterSyntax + " [LIMIT n] [ALLOWSCAN] [ARCHIVE]\n[LOCAL | CONSISTENT] [ORDER field] [CURSOR cursor]"},
	"space.read":      {"space KEY key [LOCAL]", "space " + filterSyntax + " [LIMIT n] [ALLOWSCAN]\n[WAIT ms | LOCAL]"},
	"space.take":      {"space KEY key " + ifSyntax, "space KEY key WAIT ms", "space " + filterSyntax + " [LIMIT n] [ALLOWSCAN] [WAIT ms]"},
	"space.write":     {"space [KEY key] [LEASE ms] [NX|XX] " + ifSyntax + "\nFIELDS f v [f v ...] | JSON object | VALUE bytes"},

	"space.allow":   {"key count period-ms [BURST n] [TOKENS n]"},
	"space.holders": {"name"},
	"space.leader":  {"name [KNOWN value] [WAIT ms]"},
	"space.lock":    {"name [LEASE ms] [WAIT ms] [PERMITS n] [VALUE text]"},
	"space.renew":   {"name id [LEASE ms]"},
	"space.unlock":  {"name id"},
}

// usage returns a suffix that shows a command's syntax. It is empty for standard Redis commands,
// because clients compare their texts.
func usage(name string) string {
	var forms []string
	for _, form := range spaceSyntax[name] {
		forms = append(forms, strings.TrimSpace(strings.ToUpper(name)+" "+strings.ReplaceAll(form, "\n", " ")))
	}
	if forms == nil {
		return ""
	}
	return " (usage: " + strings.Join(forms, ", or ") + ")"
}
