package resp

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

const pagePath = "../../docs/redis-commands.md"

var update = flag.Bool("update", false, "write the generated lists and tables into the manual")

// docs/redis-commands.md lists the commands that there are. Its table is made here:
//
//	go test ./gateway/resp -run TestPageListsTheCommands -update
func TestPageListsTheCommands(t *testing.T) {
	checkSection(t, pagePath, "commands", commandTables())
	checkSection(t, pagePath, "syntax", syntaxBlock())
}

// checkSection compares what stands between the marks of a name in a page with text.
func checkSection(t *testing.T, path, name string, text []byte) {
	begin, end := "<!-- "+name+" -->\n", "<!-- /"+name+" -->\n"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, opened := bytes.Cut(page, []byte(begin))
	_, after, closed := bytes.Cut(rest, []byte(end))
	if !opened || !closed {
		t.Fatalf("%s has no lines %q and %q", path, begin, end)
	}
	want := bytes.Join([][]byte{before, []byte(begin), text, []byte(end), after}, nil)
	if bytes.Equal(page, want) {
		return
	}
	if !*update {
		t.Fatalf("the %s in %s are not those of the code: change them there, and run this test with -update", name, path)
	}
	if err := os.WriteFile(path, want, 0o644); err != nil {
		t.Fatal(err)
	}
}

// commandTables returns a Markdown table for each group of commands. Subcommands stand
// in the place of their container, but for HELP, which every container has.
func commandTables() []byte {
	var b bytes.Buffer
	table := NewTable()
	for _, group := range []Group{Strings, bitmapGroup, Hashes, listGroup, setGroup, sortedSetGroup, geoGroup, hyperLogLogGroup, streamGroup, Generic, Transactions, scripting, pubsubGroup, Spaces, Connection, ServerGroup, ClusterGroup} {
		title := string(group)
		fmt.Fprintf(&b, "\n### %s%s\n\n| command | |\n|---|---|\n", strings.ToUpper(title[:1]), title[1:])
		for _, s := range table.Specs() {
			if s.Group != group {
				continue
			}
			if len(s.Subcommands) == 0 || s.accepts(1) {
				commandRow(&b, &s)
			}
			for _, sub := range s.Subcommands {
				if !strings.HasSuffix(sub.Name, "|help") {
					commandRow(&b, &sub)
				}
			}
		}
	}
	b.WriteByte('\n')
	return b.Bytes()
}

func commandRow(b *bytes.Buffer, s *Spec) {
	fmt.Fprintf(b, "| `%s` | %s |\n", strings.ToUpper(strings.ReplaceAll(s.Name, "|", " ")), strings.TrimSuffix(s.Summary, "."))
}

// syntaxBlock returns the forms of the SPACE commands.
func syntaxBlock() []byte {
	const indent = 16
	b := []byte("```text\n")
	for _, s := range spaceCommands() {
		for _, form := range spaceSyntax[s.Name] {
			line := fmt.Sprintf("%-*s%s", indent, strings.ToUpper(s.Name), strings.ReplaceAll(form, "\n", "\n"+strings.Repeat(" ", indent)))
			b = append(b, strings.TrimSpace(line)+"\n"...)
		}
	}
	return append(b, "```\n"...)
}

// Every word in the syntax of a SPACE command works, and the program tells that syntax.
func TestSpaceSyntaxWorks(t *testing.T) {
	const filter = `s MATCH '{"g":"x"}' WHERE 'n > ?' ARGS [0] ALLOWSCAN`
	commands, address := startCommands(t, CommandsConfig{})
	unit := processingunit.New("u")
	processingunit.Handle(unit, "echo", func(_ context.Context, _ *grid.Txn, n int) (int, error) { return n, nil })
	if err := unit.Deploy(t.Context(), commands.grid); err != nil {
		t.Fatal(err)
	}
	p := dialPeer(t, address)
	used := map[string][]string{}
	var token, version string
	for _, command := range []string{
		`CREATE failed SHAPE fields`,
		`CREATE routed SHAPE fields KEY id GROUP g ROUTING g CLAIMLEASE 60000 ATTEMPTS 3 DEADLETTER failed`,
		`CREATE cold MEMORYLIMIT 67108864`,
		`CREATE db1 TOGETHER`,
		`CREATE cache MEMORYLIMIT 67108864 EVICT allkeys-lru`, `ALTER cache EVICT volatile-ttl`,
		`CREATE s SHAPE fields LEASE 600000 SCANLIMIT 100 INDEX i g ORDERED o n FIELD g string FIELD n int FIELD x int`,
		`ALTER s INDEX j g n ORDERED p g y FIELD y int CLAIMLEASE 60000 ATTEMPTS 9 DEADLETTER failed DROPINDEX i DROPFIELD x`,
		`ALTER cold MEMORYLIMIT 134217728 LEASE 0`,
		`CREATE carts MODE eventual MAXSIZE 5000 OFFLINEFOR 60000`,
		`ALTER carts MAXSIZE 9000 OFFLINEFOR 0`,
		`LIST`, `DESCRIBE s`,
		`WRITE default KEY a VALUE bytes`,
		`WRITE s KEY a NX LEASE 600000 FIELDS g x`,
		`WRITE s KEY a XX JSON '{"g":"x","n":1}'`,
		`READ s KEY a LOCAL`,
		`READ s KEY a`,
		`WRITE s KEY a VERSION $version IF 'n = ?' ARGS [1] JSON '{"g":"x","n":2}'`,
		`READ ` + filter + ` LIMIT 1 WAIT 1000`,
		`QUERY ` + filter + ` LIMIT 1 ARCHIVE CONSISTENT`,
		`QUERY ` + filter + ` LOCAL ORDER -n CURSOR 0`,
		`COUNT ` + filter + ` ARCHIVE CONSISTENT`,
		`AGGREGATE ` + filter + ` CONSISTENT`,
		`EXPLAIN ` + filter + ` LIMIT 1`,
		`AGGREGATE ` + filter + ` BY g COLUMN 'sum(n) as total' HAVING 'total > 0' ORDER g LIMIT 1 LOCAL ARCHIVE`,
		`CHANGE s KEY a VERSION $version IF 'n > 0' ADD n 1`,
		`CHANGE ` + filter + ` LIMIT 1 ADD n 1`,
		`CLAIM ` + filter + ` LIMIT 1 LEASE 60000 WAIT 1000`,
		`EXTEND s a $token LEASE 60000`,
		`NACK s a $token DELAY 0 UNCOUNTED`,
		`CLAIM s KEY a LEASE 60000 WAIT 1000`,
		`ACK s a $token`,
		`CHANGE s KEY b CREATE SET g x ADD n 1`,
		`TAKE s KEY b VERSION $version IF 'n = ?' ARGS [1]`,
		`TAKE default KEY a WAIT 1000`,
		`CHANGE s KEY b CREATE SET g x ADD n 1`,
		`TAKE ` + filter + ` LIMIT 1 WAIT 1000`,
		`CALL u echo a 1 ID first`,
		`DROP s YES`,
		`ALLOW r 5 1000 BURST 9 TOKENS 2`,
		`LOCK l LEASE 60000 WAIT 1000 PERMITS 2 VALUE ann`, `HOLDERS l`, `LEADER l KNOWN bob WAIT 1000`, `RENEW l $token LEASE 60000`,
	} {
		reply := p.typed(t, "SPACE."+strings.NewReplacer("$token", token, "$version", version).Replace(command))
		if reply[0] == '-' || reply == "nil" || reply == "[]" {
			t.Errorf("%s: %s", command, reply)
		}
		if m := regexp.MustCompile(`"(?:token|id)" (\S+)`).FindStringSubmatch(reply); m != nil {
			token = m[1]
		}
		if m := regexp.MustCompile(`"version" (\d+)`).FindStringSubmatch(reply); m != nil {
			version = m[1]
		}
		words := strings.Fields(command)
		name := "space." + strings.ToLower(words[0])
		used[name] = append(used[name], words[1:]...)
	}
	for _, s := range spaceCommands() {
		for _, word := range regexp.MustCompile(`[A-Z]+`).FindAllString(strings.Join(spaceSyntax[s.Name], " "), -1) {
			if !slices.Contains(used[s.Name], word) {
				t.Errorf("%s of %s was not tried", word, s.Name)
			}
		}
		for _, command := range []string{"COMMAND DOCS " + s.Name, s.Name + " default a 1-1 no such words"} {
			if reply := p.typed(t, command); !strings.Contains(reply, "(usage: "+strings.ToUpper(s.Name)) {
				t.Errorf("%s: %s", command, reply)
			}
		}
	}
}
