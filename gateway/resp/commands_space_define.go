package resp

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

func spaceList(cs *connState, _ Command) {
	defs, err := cs.commands.grid.Spaces(cs.ctx)
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Array(len(defs))
	for _, def := range defs {
		cs.out.BulkString(def.Name)
	}
}

func spaceDescribe(cs *connState, c Command) {
	def, err := cs.commands.grid.Describe(cs.ctx, string(c.Args[1]))
	if err != nil {
		cs.fail(err)
		return
	}
	cs.describe(&def)
}

// describe replies with a space definition: durations in milliseconds, the fields of each index,
// which indexes are ordered, and the progress of those that are still being built. The mode and its
// settings follow for spaces that are not partitioned.
func (cs *connState) describe(def *space.Definition) {
	building, err := cs.commands.grid.Building(cs.ctx, def)
	if err != nil {
		cs.fail(err)
		return
	}
	pairs := 15
	if def.Mode != space.Partitioned {
		pairs += 3
	}
	if def.Together {
		pairs++
	}
	if def.Evict != space.EvictToArchive {
		pairs += 2
	}
	if warning := declared.Warning(def, cs.commands.grid.Partitions()); warning != "" {
		pairs++
		defer cs.pair("warning", warning) // last, so that the other fields keep their positions
	}
	cs.out.Map(pairs)
	cs.pair("name", def.Name)
	cs.pair("shape", def.Shape.String())
	cs.pair("key", def.Key)
	cs.pair("group", def.Group)
	cs.pair("routing", def.Routing)
	cs.number("lease", int64(def.Lease/time.Millisecond))
	cs.number("scanlimit", int64(def.ScanLimit))
	cs.number("claimlease", int64(def.ClaimLease/time.Millisecond))
	cs.number("attempts", int64(def.MaxAttempts))
	cs.number("memorylimit", def.MemoryLimit)
	cs.pair("deadletter", cs.commands.grid.SpaceName(def.DeadLetter))
	cs.out.BulkString("fields")
	cs.out.Map(len(def.Fields))
	for _, f := range def.Fields {
		cs.pair(f.Path, f.TypeName())
	}
	cs.out.BulkString("indexes")
	cs.out.Map(len(def.Indexes))
	var ordered []string
	for _, x := range def.Indexes {
		cs.out.BulkString(x.Name)
		cs.texts(x.Fields)
		if x.Ordered {
			ordered = append(ordered, x.Name)
		}
	}
	cs.out.BulkString("ordered")
	cs.texts(ordered)
	cs.out.BulkString("building")
	cs.out.Map(len(building))
	for _, b := range building {
		cs.out.BulkString(b.Index)
		cs.out.Double(b.Done)
	}
	if def.Mode != space.Partitioned {
		cs.describeMode(def)
	}
	if def.Together {
		cs.number("together", 1)
	}
	if def.Evict != space.EvictToArchive {
		cs.pair("evict", def.Evict.String())
		cs.out.BulkString("sharedlimit")
		cs.replyBool(def.SharedLimit, nil)
	}
}

// describeMode writes three pairs. The settings have their defaults applied.
func (cs *connState) describeMode(def *space.Definition) {
	var offline time.Duration
	if def.Mode == space.Eventual {
		offline = max(0, cmp.Or(def.OfflineFor, space.DefaultOfflineFor))
	}
	cs.pair("mode", def.Mode.String())
	cs.number("maxsize", def.SizeLimit())
	cs.number("offlinefor", offline.Milliseconds())
}

func (cs *connState) number(key string, n int64) {
	cs.out.BulkString(key)
	cs.out.Int(n)
}

func (cs *connState) texts(list []string) {
	cs.out.Array(len(list))
	for _, text := range list {
		cs.out.BulkString(text)
	}
}

func spaceDrop(cs *connState, c Command) {
	if len(c.Args) != 3 || !isWord(c.Args[2], "YES") {
		cs.error("ERR say YES to drop the space with all its entries")
		return
	}
	if err := cs.commands.grid.DropSpace(cs.ctx, string(c.Args[1])); err != nil {
		cs.fail(err)
		return
	}
	cs.out.OK()
}

func spaceCreate(cs *connState, c Command) {
	p := definitionParser{}
	if refusal := p.parse(c.Args[2:], createWords); refusal != "" {
		cs.error(refusal)
		return
	}
	p.def.Name, p.def.Indexes, p.def.Fields = string(c.Args[1]), p.alter.AddIndexes, p.alter.AddFields
	if p.alter.ClaimLease != nil {
		p.def.ClaimLease = *p.alter.ClaimLease
	}
	if p.alter.MaxAttempts != nil {
		p.def.MaxAttempts = *p.alter.MaxAttempts
	}
	if p.alter.MemoryLimit != nil {
		p.def.MemoryLimit = *p.alter.MemoryLimit
	}
	if p.alter.Evict != nil {
		p.def.Evict = *p.alter.Evict
	}
	if p.alter.MaxSize != nil {
		p.def.MaxSize = *p.alter.MaxSize
	}
	if p.alter.OfflineFor != nil {
		p.def.OfflineFor = *p.alter.OfflineFor
	}
	var err error
	if dead := p.alter.DeadLetter; dead != nil && *dead != "" {
		p.def.DeadLetter, err = cs.commands.grid.DeadLetterSpace(cs.ctx, *dead, p.def.Shape)
	}
	var made space.Definition
	if err == nil {
		made, err = cs.commands.grid.CreateSpace(cs.ctx, p.def)
	}
	if err != nil {
		cs.fail(err)
		return
	}
	cs.describe(&made)
}

func spaceAlter(cs *connState, c Command) {
	p := definitionParser{}
	refusal := p.parse(c.Args[2:], alterWords)
	if refusal != "" {
		cs.error(refusal)
		return
	}
	def, err := cs.commands.grid.AlterSpace(cs.ctx, string(c.Args[1]), p.alter)
	if err != nil {
		cs.fail(err)
		return
	}
	cs.describe(&def)
}

// The options of SPACE.CREATE and SPACE.ALTER. INDEX and ORDERED take a name and one or more
// fields. Only the first field may have the same name as an option, but see isFieldName.
var (
	bothWords   = []string{"INDEX", "ORDERED", "FIELD", "CLAIMLEASE", "ATTEMPTS", "DEADLETTER", "MEMORYLIMIT", "EVICT", "MAXSIZE", "OFFLINEFOR"}
	createWords = append([]string{"SHAPE", "KEY", "LEASE", "SCANLIMIT", "GROUP", "ROUTING", "MODE"}, bothWords...)
	alterWords  = append([]string{"DROPINDEX", "DROPFIELD", "LEASE"}, bothWords...)
)

// definitionParser parses these options. Those that both commands share are stored in alter.
type definitionParser struct {
	def   space.Definition
	alter grid.Alteration
}

func (p *definitionParser) parse(args [][]byte, words []string) (refusal string) {
	is := func(arg []byte) bool {
		return slices.ContainsFunc(words, func(w string) bool { return isWord(arg, w) })
	}
	for len(args) > 0 {
		// TOGETHER has no value, and is no word that ends the fields of an index: it may be one of them.
		if isWord(args[0], "TOGETHER") && slices.Equal(words, createWords) {
			p.def.Together, p.def.LargeHashes, args = true, true, args[1:]
			continue
		}
		if !is(args[0]) || len(args) < 2 {
			return textSyntax
		}
		word, arg := strings.ToUpper(string(args[0])), string(args[1])
		args = args[2:]
		switch word {
		case "INDEX", "ORDERED":
			index := space.Index{Name: arg, Ordered: word == "ORDERED"}
			for len(args) > 0 && (len(index.Fields) == 0 || !is(args[0]) || isFieldName(args, words)) {
				index.Fields = append(index.Fields, string(args[0]))
				args = args[1:]
			}
			p.alter.AddIndexes = append(p.alter.AddIndexes, index)
		case "FIELD":
			if len(args) == 0 {
				return textSyntax
			}
			word, _, _ := strings.Cut(string(args[0]), "(") // labels keep their case
			f, err := form.ParseField(arg, strings.ToLower(word)+string(args[0][len(word):]))
			if err != nil {
				return errorText(err)
			}
			p.alter.AddFields = append(p.alter.AddFields, f)
			args = args[1:]
		default:
			if refusal := p.option(word, arg); refusal != "" {
				return refusal
			}
		}
	}
	return ""
}

// isFieldName reports whether args starts with MODE, EVICT, MAXSIZE or OFFLINEFOR, or in SPACE.ALTER with LEASE,
// without a value for that option. Earlier releases accept these words as fields of an index.
func isFieldName(args [][]byte, words []string) bool {
	var next []byte
	if len(args) > 1 {
		next = args[1]
	}
	if isWord(args[0], "MODE") {
		_, err := space.ParseDistribution(strings.ToLower(string(next)))
		return err != nil
	}
	if isWord(args[0], "EVICT") {
		_, err := space.ParseEviction(strings.ToLower(string(next)))
		return err != nil
	}
	_, isNumber := integer(next)
	return !isNumber && (isWord(args[0], "MAXSIZE") || isWord(args[0], "OFFLINEFOR") || isWord(args[0], "LEASE") && slices.Equal(words, alterWords))
}

func (p *definitionParser) option(word, arg string) (refusal string) {
	switch word {
	case "SHAPE":
		shape, err := space.ParseShape(strings.ToLower(arg))
		if err != nil {
			return errorText(err)
		}
		p.def.Shape = shape
	case "MODE":
		mode, err := space.ParseDistribution(strings.ToLower(arg))
		if err != nil {
			return errorText(err)
		}
		p.def.Mode = mode
	case "EVICT":
		policy, err := space.ParseEviction(strings.ToLower(arg))
		if err != nil {
			return errorText(err)
		}
		p.alter.Evict = &policy
	case "KEY":
		p.def.Key = arg
	case "GROUP":
		p.def.Group = arg
	case "ROUTING":
		p.def.Routing = arg
	case "DEADLETTER":
		p.alter.DeadLetter = &arg
	case "DROPINDEX":
		p.alter.DropIndexes = append(p.alter.DropIndexes, arg)
	case "DROPFIELD":
		p.alter.DropFields = append(p.alter.DropFields, arg)
	default:
		n, err := strconv.Atoi(arg)
		if err != nil {
			return textNotInteger
		}
		switch word {
		case "LEASE":
			p.def.Lease = milliseconds(int64(n))
			p.alter.Lease = &p.def.Lease
		case "SCANLIMIT":
			p.def.ScanLimit = n
		case "CLAIMLEASE":
			p.alter.ClaimLease = new(milliseconds(int64(n)))
		case "ATTEMPTS":
			p.alter.MaxAttempts = &n
		case "MEMORYLIMIT":
			p.alter.MemoryLimit = new(int64(n))
		case "MAXSIZE":
			p.alter.MaxSize = new(int64(n))
		case "OFFLINEFOR":
			if n < 0 {
				return "ERR OFFLINEFOR is at least 0"
			}
			p.alter.OfflineFor = new(cmp.Or(milliseconds(int64(n)), -1)) // in a definition, 0 is the default
		}
	}
	return ""
}
