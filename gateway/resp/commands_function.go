package resp

import (
	"strings"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// FUNCTION and FCALL. A call of a function is a script in every respect, apart from how its code is found:
// see commands_function_store.go and commands_function_run.go.

// luaEngine is the name of the only engine.
const luaEngine = "LUA"

func functionCommands() commandSet {
	const call = NoScript | Stale | MovableKeys
	fcall := commandAction{standalone: evalStandalone, onOverlay: fcallOnOverlay}
	return commandSet{
		specs: []Spec{
			{"fcall", -3, call, noKeys, scripting, "7.0.0", "Runs a function atomically.", nil},
			{"fcall_ro", -3, call | ReadOnly, noKeys, scripting, "7.0.0", "Runs a function that only reads.", nil},
			{"function", -2, 0, noKeys, scripting, "7.0.0", "Commands about libraries of functions.", []Spec{
				{"function|delete", 3, Write | NoScript, noKeys, scripting, "7.0.0", "Removes a library.", nil},
				{"function|dump", 2, NoScript, noKeys, scripting, "7.0.0", "Returns all libraries as a payload.", nil},
				{"function|flush", -2, Write | NoScript, noKeys, scripting, "7.0.0", "Removes all libraries.", nil},
				{"function|help", 2, anytime, noKeys, scripting, "7.0.0", "Lists the subcommands.", nil},
				{"function|kill", 2, NoScript | AllowBusy, noKeys, scripting, "7.0.0", "Accepted for compatibility: a function ends at its limits.", nil},
				{"function|list", -2, NoScript, noKeys, scripting, "7.0.0", "Describes the libraries and their functions.", nil},
				{"function|load", -3, Write | DenyOOM | NoScript, noKeys, scripting, "7.0.0", "Stores a library for all members.", nil},
				{"function|restore", -3, Write | DenyOOM | NoScript, noKeys, scripting, "7.0.0", "Loads the libraries of a payload.", nil},
				{"function|stats", 2, NoScript | AllowBusy, noKeys, scripting, "7.0.0", "Counts the libraries and functions.", nil},
			}},
		},
		actions: map[string]commandAction{
			"fcall": fcall, "fcall_ro": fcall,
			"function|delete":  transactional(functionDelete),
			"function|dump":    {standalone: functionDump, onOverlay: functionDump},
			"function|flush":   transactional(functionFlush),
			"function|help":    {local: help},
			"function|kill":    scriptActions()["script|kill"],
			"function|list":    {standalone: functionList, onOverlay: functionList},
			"function|load":    transactional(functionLoad),
			"function|restore": transactional(functionRestore),
			"function|stats":   {standalone: functionStats, onOverlay: functionStats},
		},
		// A function runs with the rights of its caller, so whoever replaces one acts as every user who calls it.
		needs: map[requiredRight]string{
			{access.LoggedIn, onGrid}: `fcall fcall_ro function|help`,
			{access.Monitor, onGrid}:  `function|dump function|list function|stats`,
			{access.Operate, onGrid}:  `function|delete function|flush function|kill function|load function|restore`,
		},
	}
}

// isFCall reports whether a command runs a function.
func (s *Spec) isFCall() bool { return strings.HasPrefix(s.Name, "fcall") }

func fcallOnOverlay(cs *connState, c Command) {
	spec, _ := cs.commands.table.Resolve(c)
	s, f, err := cs.findFunction(string(c.Args[1]))
	keys, args, refusal := splitEval(c)
	switch {
	case err != nil:
		cs.failScript(err)
	case f == nil:
		cs.error("ERR Function not found")
	case refusal == textNotInteger:
		cs.error("ERR Bad number of keys provided")
	case refusal != "":
		cs.error(refusal)
	case spec.Flags&ReadOnly != 0 && !f.NoWrites():
		cs.error(textWritingScript)
	default:
		cs.runScript(scriptCall{script: s, function: f.Name, keys: keys, args: args, readOnly: f.NoWrites()})
	}
}

func functionLoad(cs *connState, c Command) {
	options, source := c.Args[2:len(c.Args)-1], c.Args[len(c.Args)-1]
	for _, option := range options {
		if !isWord(option, "REPLACE") {
			cs.error("ERR Unknown option given: " + quotable(option, refusalQuote))
			return
		}
	}
	s, err := cs.commands.scripts.compileLibrary(source)
	if err == nil {
		err = cs.changeLibraries(true, func(t libraryTx) error { return t.load(s, len(options) > 0) })
	}
	if err != nil {
		cs.failScript(err)
		return
	}
	cs.out.BulkString(s.library.Name)
}

func functionDelete(cs *connState, c Command) {
	cs.replyFunctionChange(cs.changeLibraries(false, func(t libraryTx) error { return t.remove(string(c.Args[2])) }))
}

func functionFlush(cs *connState, c Command) {
	switch {
	case len(c.Args) > 3:
		cs.error(textSubcommandSyntax(c))
	case len(c.Args) == 3 && !isWord(c.Args[2], "SYNC") && !isWord(c.Args[2], "ASYNC"):
		cs.error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
	default:
		cs.replyFunctionChange(cs.changeLibraries(false, func(t libraryTx) error {
			return t.change(nil, func(catalog *functions.Catalog) error {
				*catalog = functions.Catalog{}
				return nil
			})
		}))
	}
}

func (cs *connState) replyFunctionChange(err error) {
	if err != nil {
		cs.failScript(err)
		return
	}
	cs.out.OK()
}

func functionList(cs *connState, c Command) {
	a, withCode := &argReader{rest: c.Args[2:]}, false
	var pattern *Glob
	for a.more() {
		switch {
		case !withCode && a.word("WITHCODE"):
			withCode = true
		case pattern == nil && a.word("LIBRARYNAME"):
			a.failIf(!a.more(), "ERR library name argument was not given")
			pattern = CompileGlob([]byte(strings.ToLower(string(a.next()))))
		default:
			a.fail("ERR Unknown argument " + quotable(a.next(), refusalQuote))
		}
	}
	if a.refusal != "" {
		cs.error(a.refusal)
		return
	}
	libraries, err := listLibraries(cs, withCode, func(name string) bool { return pattern == nil || pattern.Match([]byte(strings.ToLower(name))) })
	if err != nil {
		cs.failScript(err)
		return
	}
	cs.out.Array(len(libraries))
	for i := range libraries {
		libraries[i].write(cs.out)
	}
}

func (l *listedLibrary) write(w *Writer) {
	fields := 3
	if l.source != nil {
		fields++
	}
	w.Map(fields)
	for _, text := range []string{"library_name", l.Name, "engine", luaEngine, "functions"} {
		w.BulkString(text)
	}
	w.Array(len(l.Functions))
	for _, f := range l.Functions {
		w.Map(3)
		w.BulkString("name")
		w.BulkString(f.Name)
		if w.BulkString("description"); f.Description == "" {
			w.Null()
		} else {
			w.BulkString(f.Description)
		}
		w.BulkString("flags")
		writeStatusSet(w, f.Flags)
	}
	if l.source != nil {
		w.BulkString("library_code")
		w.Bulk(l.source)
	}
}

// functionStats names no running function, because any number of them may run, and none holds up the member.
func functionStats(cs *connState, _ Command) {
	stored, err := readStoredCatalog(cs)
	if err != nil {
		cs.failScript(err)
		return
	}
	w := cs.out
	w.Map(2)
	w.BulkString("running_script")
	w.Null()
	w.BulkString("engines")
	w.Map(1)
	w.BulkString(luaEngine)
	w.Map(2)
	w.BulkString("libraries_count")
	w.Int(int64(stored.slots + len(stored.plain.Libraries)))
	w.BulkString("functions_count")
	w.Int(int64(stored.totals.Functions + len(stored.plain.Digests())))
}
