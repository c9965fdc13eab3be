//go:build proof

package replay

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/resp"
)

//go:embed testdata/forms.txt
var formsText string

var (
	table           = resp.NewTable()
	themes, generic = parseForms(formsText)
)

// scripts are those that forms name. Their writes depend on what they read.
var scripts = map[string]string{
	"swap": `local a, b = redis.call('get', KEYS[1]), redis.call('get', KEYS[2])
		if a and b then redis.call('mset', KEYS[1], b, KEYS[2], a) end return {a, b}`,
	"fail":    `redis.call('set', KEYS[1], ARGV[1]) redis.call('incr', KEYS[2]) return redis.call('del', KEYS[1])`,
	"release": `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0`,
	"lengths": `return {redis.call('strlen', KEYS[1]), redis.call('strlen', KEYS[2])}`,
	"move": `local moved, left = redis.call('move', KEYS[1], 9), redis.call('exists', KEYS[1])
		redis.call('select', 9) return {moved, left, redis.call('move', KEYS[1], ARGV[1])}`,
	"dump": `local payload = redis.call('dump', KEYS[1])
		return payload and redis.call('restore', KEYS[2], 0, payload, 'replace')`,
	"scan": `local cursor, keys = '0', {}
		repeat
			local page = redis.call('scan', cursor, 'count', 100)
			for _, key in ipairs(page[2]) do keys[#keys+1] = key end
			cursor = page[1]
		until cursor == '0'
		table.sort(keys) return keys`,
}

// library has some of the scripts as functions.
func library() string {
	source := "#!lua name=replay\n"
	for _, f := range [][2]string{{"swap", ""}, {"fail", ""}, {"lengths", "'no-writes'"}} {
		source += fmt.Sprintf("redis.register_function{function_name='%s', flags={%s}, callback=function(KEYS, ARGV) %s end}\n", f[0], f[1], scripts[f[0]])
	}
	return source
}

// withoutForm gives the reason for each command that has no form. A container stands for its subcommands.
var withoutForm = []struct{ names, reason string }{
	{"multi exec discard watch unwatch select hello auth wait script|load function|load", "clients send it around the drawn commands"},
	{"move scan", "a script calls it, because it needs a second database or a cursor"},
	{"dump restore restore-asking", "a script calls DUMP and RESTORE, because the bytes of a payload differ between servers"},
	{"flushall", "it would clear the other databases of the run"},
	{"object memory", "its reply is documented to be fixed or an estimate"},
	{"script|exists script|flush script|kill", "it is documented to depend on the member"},
	{"script|help xgroup|help xinfo|help", "it uses no keys"},
	{"function|delete function|dump function|flush function|help function|kill function|list function|restore function|stats", "it uses no keys"},
	{"monitor sentinel waitaof", "it describes the members, and uses no keys"},
	{"readonly readwrite", "it selects reads that may be stale"},
	{"acl client cluster command config info latency lolwut module quit reset role slowlog time", "it uses no keys"},
	{"publish spublish pubsub subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe", "it uses no keys"},
}

// form is a line of testdata/forms.txt.
type form struct {
	marks, words []string
}

func (f form) has(mark string) bool { return slices.Contains(f.marks, mark+":") }

// specs returns the commands that the form can become. An unknown one is nil.
func (f form) specs() (specs []*resp.Spec) {
	for name := range strings.SplitSeq(f.words[0], "|") {
		if spec := table.Find([]byte(name)); spec == nil || len(spec.Subcommands) == 0 {
			specs = append(specs, spec)
			continue
		}
		for sub := range strings.SplitSeq(f.words[1], "|") {
			specs = append(specs, table.Find([]byte(name+"|"+sub)))
		}
	}
	return specs
}

// always reports whether all commands of the form have a flag.
func (f form) always(flag resp.Flags) bool {
	return !slices.ContainsFunc(f.specs(), func(s *resp.Spec) bool { return s.Flags&flag == 0 })
}

// parseForms returns the themes, and the last of them separately.
func parseForms(text string) (all [][]form, last []form) {
	var shared []string
	for line := range strings.Lines(text) {
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#":
		case words[0] == "theme":
			all, shared = append(all, nil), words[2:]
		default:
			n := slices.IndexFunc(words, func(w string) bool { return !strings.HasSuffix(w, ":") })
			all[len(all)-1] = append(all[len(all)-1], form{slices.Concat(shared, words[:n]), words[n:]})
		}
	}
	return all[:len(all)-1], all[len(all)-1]
}

// Every command of the table has either a form or a reason why it has none. Only the SPACE commands need
// neither, because Redis does not have them.
func TestEveryCommandIsDrawn(t *testing.T) {
	covered := map[string]bool{}
	for _, f := range append(slices.Concat(themes...), generic...) {
		for _, spec := range f.specs() {
			if spec == nil {
				t.Fatalf("%v has an unknown command", f.words)
			}
			covered[spec.Name] = true
		}
	}
	for _, row := range withoutForm {
		for name := range strings.FieldsSeq(row.names) {
			if covered[name] || table.Find([]byte(name)) == nil {
				t.Errorf("%s is left out because %s, but it has a form or does not exist", name, row.reason)
			}
			covered[name] = true
		}
	}
	for _, top := range table.Specs() {
		specs := top.Subcommands
		if len(specs) == 0 {
			specs = []resp.Spec{top}
		}
		for _, spec := range specs {
			if !covered[spec.Name] && !covered[top.Name] && top.Group != resp.Spaces {
				t.Errorf("%s needs a form in testdata/forms.txt, or a reason in withoutForm", spec.Name)
			}
		}
	}
}
