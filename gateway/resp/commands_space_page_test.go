package resp

import (
	"fmt"
	"strings"
	"testing"
)

// SPACE.QUERY sorts with ORDER, and with CURSOR it replies as SCAN does.
func TestSpaceQueryPages(t *testing.T) {
	commands, _ := startCommands(t, CommandsConfig{})
	p := connectTo(t, CommandsConfig{Grid: commands.grid})
	for i := range 3 {
		p.expect(fmt.Sprintf(`SPACE.WRITE default KEY k%d JSON '{"n":%d,"s":"x"}'`, i, i), `\d+`)
	}
	p.expect("SPACE.QUERY default ORDER -n LIMIT 1", `\[\["key" "k2" [^\]]*\]\]`)
	first := p.ask("SPACE.QUERY default ORDER n LIMIT 2 CURSOR 0")
	if !strings.Contains(first, `[["key" "k0"`) {
		t.Fatal(first)
	}
	p.expect("SPACE.QUERY default ORDER n LIMIT 2 CURSOR "+strings.Split(first, `"`)[1], `\["0" \[\["key" "k2" [^\]]*\]\]\]`)
	p.expect("SPACE.QUERY default ORDER n CURSOR 17", `-ERR the cursor is not from .*`)
	p.expect(`SPACE.EXPLAIN default WHERE "s contains 'x'"`, `.*like '%part%'.*`)
	p.expect("SPACE.ALTER default INDEX i n lease LEASE 5000", `.*"lease" 5000 .*\["i" \["n" "lease"\]\].*`)
}
