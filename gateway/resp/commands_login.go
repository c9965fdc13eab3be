package resp

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/access"
)

// login is who a dialog with a closed grid is with.
type login struct {
	who    *access.Who        // nil: the grid is open
	base   context.Context    // of the connection
	ctx    context.Context    // base with who in it
	cancel context.CancelFunc // of ctx
	stop   func()             // ends the watch for the end of the login; may be nil

	// whole is the level that pass has on all of the database db.
	pass  *access.Pass
	db    int
	whole access.Right

	queuedDB int // the database that the commands since MULTI have selected
}

func (d *dialog) origin() access.Origin {
	return access.Origin{Door: "resp", Addr: address(d.session.Client().Remote)}
}

// enter begins a batch of commands to a closed grid.
func (d *dialog) enter(ctx context.Context) {
	l := &d.login
	if l.who == nil {
		d.session.Deauthenticate()
		l.who = d.commands.gate.Nobody(d.origin())
	}
	if l.base != ctx {
		l.base = ctx
		l.ctx, l.cancel = context.WithCancel(access.With(ctx, l.who))
	}
	d.ctx = l.ctx
}

// become makes the commands from here on those of who.
func (d *dialog) become(who *access.Who) {
	d.login.end()
	base := d.login.base
	d.login = login{who: who}
	d.enter(base)
}

func (l *login) end() {
	if l.cancel != nil {
		l.cancel()
	}
	if l.stop != nil {
		l.stop()
	}
}

// lingerTime is how long a connection outlives its login, for the answers that are under way.
const lingerTime = 10 * time.Second

// logIn is authenticate with the users of the grid.
func (d *dialog) logIn(user, secret string, welcome func()) {
	who, err := d.commands.gate.Login(d.ctx, user, secret, d.origin())
	switch {
	case access.Refused(err):
		d.error(textWrongPass)
		return
	case err != nil:
		d.fail(err)
		return
	}
	d.become(who)
	d.session.Authenticate(who.User())
	if server := d.commands.server.Load(); server != nil {
		d.login.stop = killAfterLogin(who, server, d.session.ID())
	}
	welcome()
}

// killAfterLogin closes a connection a while after its login has ended, unless stop is called.
func killAfterLogin(who *access.Who, server *Server, id uint64) (stop func()) {
	kill := time.AfterFunc(lingerTime, func() { server.Kill(id) })
	kill.Stop()
	var once sync.Once
	_, unwatch := who.While(context.Background(), func() error {
		if who.Ended() != nil {
			once.Do(func() { kill.Reset(lingerTime) })
		}
		return nil
	})
	return func() {
		unwatch()
		kill.Stop()
	}
}

// permits reports whether the user may send a command, and refuses it if not.
func (d *dialog) permits(spec *Spec, a *action, c Command) bool {
	l, db, queue := &d.login, d.session.DB(), d.session.Queue
	pass := l.who.Pass()
	if a.need.on == onKeys && pass == l.pass && db == l.db && a.need.right <= l.whole && queue == nil {
		return true
	}
	if pass.Err == nil && (pass != l.pass || db != l.db) {
		l.pass, l.db, l.whole = pass, db, pass.Rules.Whole(databaseName(db))
	}
	if queue != nil && len(queue.Commands()) > 0 {
		db = l.queuedDB
	}
	err := a.need.each(spec, c, db, l.who.Check)
	if err == nil && queue != nil && !a.direct && (a.need.right == access.Anyone || a.need.right == access.Grant) {
		err = errors.New("'" + spec.Name + "' cannot be part of MULTI")
	}
	if err == nil {
		if a.need.right == access.Operate {
			l.who.Audit(spec.Name, nil)
		}
		l.queuedDB = selected(spec, c, db)
		return true
	}
	if queue != nil {
		queue.Failed = true
	}
	d.refuse(errorText(err))
	if errors.Is(err, access.ErrLogin) {
		d.session.Queue, d.watched = nil, nil
		d.session.Deauthenticate()
	}
	return false
}

// selected returns the database after a command.
func selected(spec *Spec, c Command, db int) int {
	if spec.Name == "select" {
		if next, ok := parseDB(c.Args[1]); ok {
			return next
		}
	}
	return db
}

// stillPermitted checks the commands of a transaction again: rights may have gone since they were queued.
func (d *dialog) stillPermitted(commands []Command) error {
	if d.login.who == nil {
		return nil
	}
	db := d.session.DB()
	for _, c := range commands {
		spec, _ := d.commands.table.Resolve(c)
		if err := d.commands.actions[spec].need.each(spec, c, db, d.login.who.Check); err != nil {
			return err
		}
		db = selected(spec, c, db)
	}
	return nil
}

// asMember lets what follows be the member's own doing, until back is called: for what all
// connections share.
func (d *dialog) asMember() (back func()) {
	ctx := d.ctx
	d.ctx = access.With(ctx, nil)
	return func() { d.ctx = ctx }
}

// seesSection reports whether INFO tells the user a section. Clients need some to connect at
// all; the others count what other users do.
func (d *dialog) seesSection(name string) bool {
	return slices.Contains([]string{"Server", "Persistence", "Replication", "Modules", "Cluster"}, name) ||
		d.login.who.May(access.Need{Right: access.Monitor}) == nil
}
