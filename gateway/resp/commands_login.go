package resp

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// loginState is the authentication state of a connection to a secured grid.
type loginState struct {
	who    *access.Who        // nil unless the grid is secured
	base   context.Context    // of the connection
	ctx    context.Context    // base, carrying the user
	cancel context.CancelFunc // of ctx
	stop   func()             // stops watching for the end of the login; may be nil

	// Authorization cache: whole is the right that pass grants on every key of database db.
	pass  *access.Pass
	db    int
	whole access.Right

	queuedDB int // the database selected by the commands queued since MULTI
}

func (cs *connState) origin() access.Origin {
	return access.Origin{Door: "resp", Addr: address(cs.session.Client().Remote)}
}

// bindUser attaches the connection's user to the context. It is called at the start of each batch
// in a secured grid.
func (cs *connState) bindUser(ctx context.Context) {
	l := &cs.login
	if l.who == nil {
		cs.session.Deauthenticate()
		l.who = cs.commands.gate.Nobody(cs.origin())
	}
	if l.base != ctx {
		l.base = ctx
		l.ctx, l.cancel = context.WithCancel(access.With(ctx, l.who))
	}
	cs.ctx = l.ctx
}

// switchUser makes the following commands run as the given user.
func (cs *connState) switchUser(who *access.Who) {
	cs.login.end()
	base := cs.login.base
	cs.login = loginState{who: who}
	if cs.bindUser(base); cs.monitor != nil {
		cs.monitor.who.Store(who)
	}
}

func (l *loginState) end() {
	if l.cancel != nil {
		l.cancel()
	}
	if l.stop != nil {
		l.stop()
	}
}

// loginGracePeriod is how long a connection stays open after its login has ended, so that replies
// in flight are delivered.
const loginGracePeriod = 10 * time.Second

// logIn implements authenticate for a secured grid, using the grid's users.
func (cs *connState) logIn(user, secret string, welcome func()) {
	who, err := cs.commands.gate.Login(cs.ctx, user, secret, cs.origin())
	switch {
	case access.Refused(err):
		cs.commands.refusedLogins.Add(1)
		cs.error(textWrongPass)
		return
	case err != nil:
		cs.fail(err)
		return
	}
	cs.switchUser(who)
	cs.session.Authenticate(who.User())
	if server := cs.commands.server.Load(); server != nil {
		cs.login.stop = killAfterLogin(who, server, cs.session.ID())
	}
	welcome()
}

// killAfterLogin closes a connection loginGracePeriod after its login has ended, unless stop is
// called first.
func killAfterLogin(who *access.Who, server *Server, id uint64) (stop func()) {
	kill := time.AfterFunc(loginGracePeriod, func() { server.Kill(id) })
	kill.Stop()
	var once sync.Once
	_, unwatch := who.While(context.Background(), func() error {
		if who.Ended() != nil {
			once.Do(func() { kill.Reset(loginGracePeriod) })
		}
		return nil
	})
	return func() {
		unwatch()
		kill.Stop()
	}
}

// permits reports whether the user may run a command. If not, it replies with an error.
func (cs *connState) permits(spec *Spec, a *commandAction, c Command) bool {
	l, db, queue := &cs.login, cs.session.DB(), cs.session.Queue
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
	if err == nil && queue != nil && !a.immediate && (a.need.right == access.Anyone || a.need.right == access.Grant) {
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
	cs.refuse(errorText(err))
	if errors.Is(err, access.ErrLogin) {
		cs.session.Queue, cs.watched = nil, nil
		cs.session.Deauthenticate()
	}
	return false
}

// selected returns the database that is selected after c has run.
func selected(spec *Spec, c Command, db int) int {
	if spec.Name == "select" {
		if next, ok := parseDB(c.Args[1]); ok {
			return next
		}
	}
	return db
}

// stillPermitted authorizes the commands of a transaction again, because rights may have been
// revoked since they were queued.
func (cs *connState) stillPermitted(commands []Command) error {
	if cs.login.who == nil {
		return nil
	}
	db := cs.session.DB()
	for _, c := range commands {
		spec, _ := cs.commands.table.Resolve(c)
		if err := cs.commands.actions[spec].need.each(spec, c, db, cs.login.who.Check); err != nil {
			return err
		}
		db = selected(spec, c, db)
	}
	return nil
}

// asMember runs the following requests with the member's own rights until back is called. It is for
// work that all connections share.
func (cs *connState) asMember() (back func()) {
	ctx := cs.ctx
	cs.ctx = access.With(ctx, nil)
	return func() { cs.ctx = ctx }
}

// seesSection reports whether the user may see a section of INFO. Clients need some sections in
// order to connect. The others reveal the activity of other users and require the monitor right.
func (cs *connState) seesSection(name string) bool {
	return slices.Contains([]string{"Server", "Persistence", "Replication", "Modules", "Cluster"}, name) ||
		cs.login.who.May(access.Need{Right: access.Monitor}) == nil
}
