package resp

import (
	"bytes"
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// Commands on the connection itself.

func connectionActions() map[string]commandAction {
	return map[string]commandAction{
		"auth":                {local: auth},
		"client|caching":      {local: clientCaching},
		"client|getname":      {local: clientGetName},
		"client|getredir":     {local: func(cs *connState, _ Command) { cs.out.Int(cs.redirectID()) }},
		"client|help":         {local: help},
		"client|id":           {local: func(cs *connState, _ Command) { cs.out.Int(int64(cs.session.ID())) }},
		"client|info":         {local: clientInfo},
		"client|kill":         {local: clientKill},
		"client|list":         {local: clientList},
		"client|no-evict":     {local: onOff},
		"client|no-touch":     {local: clientNoTouch},
		"client|pause":        {local: noPause},
		"client|reply":        {unbatched: clientReply, local: queuedClientReply},
		"client|setinfo":      {local: clientSetInfo},
		"client|setname":      {local: clientSetName},
		"client|tracking":     {local: clientTracking},
		"client|trackinginfo": {local: clientTrackingInfo},
		"client|unpause":      {local: func(cs *connState, _ Command) { cs.out.OK() }},
		"echo":                {local: func(cs *connState, c Command) { cs.out.Bulk(c.Args[1]) }},
		"hello":               {local: hello},
		"ping":                {local: ping},
		"quit":                {local: func(cs *connState, _ Command) { cs.out.OK(); cs.session.Close() }, immediate: true},
		"readonly":            {local: func(cs *connState, _ Command) { cs.readOnly = true; cs.out.OK() }},
		"readwrite":           {local: func(cs *connState, _ Command) { cs.readOnly = false; cs.out.OK() }},
		"reset":               {local: reset, immediate: true},
		"select":              {local: selectDB},
		"command":             {local: func(cs *connState, _ Command) { cs.commands.table.WriteAll(cs.out) }},
		"command|count":       {local: func(cs *connState, _ Command) { cs.commands.table.WriteCount(cs.out) }},
		"command|docs":        {local: func(cs *connState, c Command) { cs.commands.table.WriteDocs(cs.out, c.Args[2:]) }},
		"command|getkeys":     {local: func(cs *connState, c Command) { cs.commands.table.WriteGetKeys(cs.out, Command{Args: c.Args[2:]}) }},
		"command|help":        {local: help},
		"command|info":        {local: func(cs *connState, c Command) { cs.commands.table.WriteInfo(cs.out, c.Args[2:]) }},
		"command|list":        {local: commandList},
	}
}

func ping(cs *connState, c Command) {
	switch {
	case len(c.Args) > 2:
		cs.error("ERR wrong number of arguments for 'ping' command")
	case cs.inSubscriberMode():
		cs.out.Array(2)
		cs.out.BulkString("pong")
		cs.out.Bulk(bytes.Join(c.Args[1:], nil))
	case len(c.Args) == 2:
		cs.out.Bulk(c.Args[1])
	default:
		cs.out.Status("PONG")
	}
}

const (
	textAuthUnset = "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
	textWrongPass = "WRONGPASS invalid username-password pair or user is disabled."
)

func auth(cs *connState, c Command) {
	switch len(c.Args) {
	case 2:
		if cs.commands.config.Authenticate == nil && cs.login.who == nil {
			cs.error(textAuthUnset)
			return
		}
		cs.authenticate(DefaultUser, string(c.Args[1]), cs.out.OK)
	case 3:
		cs.authenticate(string(c.Args[1]), string(c.Args[2]), cs.out.OK)
	default:
		cs.error(textSyntax)
	}
}

// authenticate checks the credentials and calls welcome if they are valid. If no users are
// configured, every client is the default user, as in Redis.
func (cs *connState) authenticate(user, password string, welcome func()) {
	if cs.login.who != nil {
		cs.logIn(user, password, welcome)
		return
	}
	check := cs.commands.config.Authenticate
	if check == nil && user != DefaultUser || check != nil && !check(user, password) {
		cs.commands.refusedLogins.Add(1)
		cs.error(textWrongPass)
		return
	}
	cs.session.Authenticate(user)
	welcome()
}

// hello answers HELLO. Its options take effect only if all of them are valid.
func hello(cs *connState, c Command) {
	proto := cs.out.Proto()
	args := c.Args[1:]
	if len(args) > 0 {
		n, ok := integer(args[0])
		if !ok {
			cs.error("ERR Protocol version is not an integer or out of range")
			return
		}
		if n != 2 && n != 3 {
			cs.error("NOPROTO unsupported protocol version")
			return
		}
		proto, args = int(n), args[1:]
	}
	var credentials [][]byte
	var name []byte
	for len(args) > 0 {
		switch {
		case isWord(args[0], "AUTH") && len(args) > 2:
			credentials, args = args[1:3], args[3:]
		case isWord(args[0], "SETNAME") && len(args) > 1:
			if !validName(args[1]) {
				cs.error(textBadName)
				return
			}
			name, args = args[1], args[2:]
		default:
			cs.error("ERR Syntax error in HELLO option '" + quotable(args[0], refusalQuote) + "'")
			return
		}
	}
	greet := func() {
		if name != nil {
			cs.session.Describe(func(x *Client) { x.Name = string(name) })
		}
		cs.session.SetProto(proto)
		cs.greet()
	}
	switch {
	case credentials != nil:
		cs.authenticate(string(credentials[0]), string(credentials[1]), greet)
	case !cs.session.Authenticated():
		cs.error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
	default:
		greet()
	}
}

func (cs *connState) greet() {
	cs.out.Map(7)
	cs.pair("server", "spacegrid")
	cs.pair("version", redisVersion)
	cs.out.BulkString("proto")
	cs.out.Int(int64(cs.out.Proto()))
	cs.out.BulkString("id")
	cs.out.Int(int64(cs.session.ID()))
	cs.pair("mode", cs.commands.clusterWord("cluster", "standalone"))
	cs.pair("role", "master")
	cs.out.BulkString("modules")
	cs.out.Array(0)
}

// pair writes a key and a value as bulk strings.
func (cs *connState) pair(key, value string) {
	cs.out.BulkString(key)
	cs.out.BulkString(value)
}

func reset(cs *connState, _ Command) {
	cs.endSubscriptions()
	cs.endTracking()
	cs.endMonitor()
	cs.setReplies(repliesOn)
	cs.session.pushes.drain(cs.out) // while the client still expects pushes
	cs.session.Queue, cs.watched, cs.readOnly, cs.noTouch = nil, nil, false, false
	cs.session.Select(0)
	cs.session.SetProto(2)
	cs.session.Describe(func(x *Client) { x.Name = "" })
	if cs.login.who != nil {
		cs.switchUser(cs.commands.gate.Nobody(cs.origin()))
	}
	if cs.commands.config.Authenticate != nil || cs.login.who != nil {
		cs.session.Deauthenticate()
	}
	cs.out.Status("RESET")
}

// parseDB reads the number of a database.
func parseDB(b []byte) (int, bool) {
	n, ok := integer(b)
	return int(n), ok && n >= 0 && n < Databases
}

func selectDB(cs *connState, c Command) {
	db, ok := parseDB(c.Args[1])
	if !ok {
		if _, isNumber := integer(c.Args[1]); !isNumber {
			cs.error(textNotInteger)
			return
		}
		cs.error("ERR DB index is out of range")
		return
	}
	cs.session.Select(db)
	cs.out.OK()
}

const textBadName = "ERR Client names cannot contain spaces, newlines or special characters."

// validName reports whether name is safe to print in a line of CLIENT LIST.
func validName(name []byte) bool {
	for _, c := range name {
		if c < '!' || c > '~' {
			return false
		}
	}
	return true
}

func clientSetName(cs *connState, c Command) {
	if !validName(c.Args[2]) {
		cs.error(textBadName)
		return
	}
	cs.session.Describe(func(x *Client) { x.Name = string(c.Args[2]) })
	cs.out.OK()
}

func clientGetName(cs *connState, _ Command) {
	if name := cs.session.Client().Name; name != "" {
		cs.out.BulkString(name)
		return
	}
	cs.out.Null()
}

func clientSetInfo(cs *connState, c Command) {
	attribute := strings.ToLower(quotable(c.Args[2], refusalQuote))
	if attribute != "lib-name" && attribute != "lib-ver" {
		cs.error("ERR Unrecognized option '" + quotable(c.Args[2], refusalQuote) + "'")
		return
	}
	if !validName(c.Args[3]) {
		cs.error("ERR " + attribute + " cannot contain spaces, newlines or special characters.")
		return
	}
	cs.session.Describe(func(x *Client) {
		if attribute == "lib-name" {
			x.LibName = string(c.Args[3])
		} else {
			x.LibVer = string(c.Args[3])
		}
	})
	cs.out.OK()
}

// line formats a client for CLIENT LIST. It omits the columns that this server does not track.
func (c *Client) line(now time.Time) string {
	user := c.User
	if user == "" {
		user = DefaultUser
	}
	command := "NULL"
	if c.command != nil {
		command = c.command.Name
	}
	flags, redirect := "", int64(-1)
	if c.monitoring {
		flags = "O"
	}
	if c.subscribed() {
		flags += "P"
	}
	if t := c.tracking; t.on {
		if flags, redirect = flags+"t", t.redirect; t.broadcast {
			flags += "B"
		}
	}
	return fmt.Sprintf("id=%d addr=%s laddr=%s fd=-1 name=%s age=%d idle=0 flags=%s db=%d sub=%d psub=%d ssub=%d multi=-1 cmd=%s user=%s redir=%d resp=%d lib-name=%s lib-ver=%s",
		c.ID, address(c.Remote), address(c.Local), c.Name, int64(now.Sub(c.Since)/time.Second), cmp.Or(flags, "N"), c.DB,
		c.topics[pubsub.Channel], c.topics[pubsub.Pattern], c.topics[pubsub.Shard], command, user, redirect, c.Proto, c.LibName, c.LibVer)
}

// isOfType implements the option TYPE of CLIENT LIST and CLIENT KILL.
func (c *Client) isOfType(word []byte) bool {
	if c.subscribed() {
		return isWord(word, "PUBSUB")
	}
	return isWord(word, "NORMAL")
}

func address(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}

func clientInfo(cs *connState, _ Command) {
	c := cs.session.Client()
	cs.out.Verbatim("txt", c.line(time.Now())+"\n")
}

func (cs *connState) clients() []Client {
	server := cs.commands.server.Load()
	if server == nil {
		return []Client{cs.session.Client()}
	}
	return server.Clients()
}

func clientList(cs *connState, c Command) {
	wanted := func(*Client) bool { return true }
	switch args := c.Args[2:]; {
	case len(args) == 0:
	case len(args) == 2 && isWord(args[0], "TYPE"):
		if !isWord(args[1], "NORMAL") && !isWord(args[1], "MASTER") && !isWord(args[1], "REPLICA") && !isWord(args[1], "PUBSUB") {
			cs.error("ERR Unknown client type '" + quotable(args[1], refusalQuote) + "'")
			return
		}
		wanted = func(x *Client) bool { return x.isOfType(args[1]) }
	case len(args) > 1 && isWord(args[0], "ID"):
		ids := map[uint64]bool{}
		for _, arg := range args[1:] {
			id, ok := integer(arg)
			if !ok || id < 1 {
				cs.error("ERR Invalid client ID")
				return
			}
			ids[uint64(id)] = true
		}
		wanted = func(x *Client) bool { return ids[x.ID] }
	default:
		cs.error(textSyntax)
		return
	}
	var list strings.Builder
	now := time.Now()
	for _, x := range cs.clients() {
		if wanted(&x) {
			list.WriteString(x.line(now))
			list.WriteByte('\n')
		}
	}
	cs.out.Verbatim("txt", list.String())
}

// clientKill closes connections. The old form takes an address and replies OK. The new form takes
// filters, all of which must match, and replies with the number of connections closed.
func clientKill(cs *connState, c Command) {
	args := c.Args[2:]
	if len(args) == 1 {
		if cs.kill(func(x *Client) bool { return address(x.Remote) == string(args[0]) }, false) == 0 {
			cs.error("ERR No such client")
			return
		}
		cs.out.OK()
		return
	}
	if len(args)%2 != 0 {
		cs.error(textSyntax)
		return
	}
	filters := []func(*Client) bool{}
	skipMe := true
	for i := 0; i < len(args); i += 2 {
		value := string(args[i+1])
		switch {
		case isWord(args[i], "ID"):
			id, ok := integer(args[i+1])
			if !ok || id < 1 {
				cs.error("ERR client-id should be greater than 0")
				return
			}
			filters = append(filters, func(x *Client) bool { return x.ID == uint64(id) })
		case isWord(args[i], "ADDR"):
			filters = append(filters, func(x *Client) bool { return address(x.Remote) == value })
		case isWord(args[i], "LADDR"):
			filters = append(filters, func(x *Client) bool { return address(x.Local) == value })
		case isWord(args[i], "USER"):
			filters = append(filters, func(x *Client) bool { return x.User == value || x.User == "" && value == DefaultUser })
		case isWord(args[i], "TYPE"):
			filters = append(filters, func(x *Client) bool { return x.isOfType(args[i+1]) })
		case isWord(args[i], "SKIPME") && (isWord(args[i+1], "YES") || isWord(args[i+1], "NO")):
			skipMe = isWord(args[i+1], "YES")
		default:
			cs.error(textSyntax)
			return
		}
	}
	cs.out.Int(int64(cs.kill(func(x *Client) bool {
		for _, holds := range filters {
			if !holds(x) {
				return false
			}
		}
		return true
	}, skipMe)))
}

// kill closes the chosen connections. The caller's own connection is closed after the reply has
// been written.
func (cs *connState) kill(chosen func(*Client) bool, skipMe bool) int {
	server := cs.commands.server.Load()
	n := 0
	for _, x := range cs.clients() {
		switch {
		case !chosen(&x):
		case x.ID == cs.session.ID():
			if !skipMe {
				cs.session.Close()
				n++
			}
		case server != nil && server.Kill(x.ID):
			n++
		}
	}
	return n
}

func onOff(cs *connState, c Command) {
	if !isWord(c.Args[2], "ON") && !isWord(c.Args[2], "OFF") {
		cs.error(textSyntax)
		return
	}
	cs.out.OK()
}

func noPause(cs *connState, _ Command) {
	cs.error("ERR CLIENT PAUSE is not supported: other members would go on serving")
}

func commandList(cs *connState, c Command) {
	args := c.Args[2:]
	switch {
	case len(args) == 0:
		cs.commands.table.WriteList(cs.out, nil)
	case len(args) == 3 && isWord(args[0], "FILTERBY") && isWord(args[1], "PATTERN"):
		glob := CompileGlob(args[2])
		cs.commands.table.WriteList(cs.out, func(s *Spec) bool { return glob.Match([]byte(s.Name)) })
	case len(args) == 3 && isWord(args[0], "FILTERBY") && isWord(args[1], "ACLCAT"):
		category := "@" + strings.ToLower(string(args[2]))
		cs.commands.table.WriteList(cs.out, func(s *Spec) bool { return s.in(category) })
	case len(args) == 3 && isWord(args[0], "FILTERBY") && isWord(args[1], "MODULE"):
		cs.out.Array(0)
	default:
		cs.error(textSyntax)
	}
}

// help lists the subcommands of a container, from the table.
func help(cs *connState, c Command) {
	top, _ := cs.commands.table.lookup(Command{Args: c.Args[:1]})
	cs.out.Array(1 + 2*len(top.Subcommands))
	cs.out.Status(strings.ToUpper(top.Name) + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")
	for i := range top.Subcommands {
		sub := &top.Subcommands[i]
		_, name, _ := strings.Cut(sub.Name, "|")
		cs.out.Status(strings.ToUpper(name) + arityHint(sub.Arity))
		cs.out.Status("    " + sub.Summary)
	}
}

// arityHint returns the hint in HELP that a subcommand takes arguments.
func arityHint(arity int) string {
	switch {
	case arity < 0:
		return " [<arg> ...]"
	case arity == 3:
		return " <arg>"
	case arity > 3:
		return " <" + strconv.Itoa(arity-2) + " args>"
	}
	return ""
}
