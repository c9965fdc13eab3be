package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// declaredNote marks the tokens that DeclareUser manages. It leaves a user's other tokens alone.
const declaredNote = "declared in an apply file"

// errUnchanged ends an edit of the user table without committing it.
var errUnchanged = errors.New("access: nothing to commit")

// TokenID returns the id of a token that an operator has generated, after checking its form.
// Tokens have a fast hash and no limit on guesses, so the secret must be long.
func TokenID(secret string) (string, error) {
	rest, prefixed := strings.CutPrefix(secret, tokenPrefix)
	id, random, _ := strings.Cut(rest, "_")
	if !prefixed || !madeOf(id, alphanumeric, 8, 32) || !madeOf(random, alphanumeric, 24, 128) {
		return "", invalid("a token has the form sgt_ID_SECRET, with 8 to 32 letters or digits as ID and 24 to 128 as SECRET",
			`generate one: echo "sgt_$(openssl rand -hex 6)_$(openssl rand -hex 16)"`)
	}
	return id, nil
}

// declare makes a user match the request. The comparison runs inside the compare-and-swap of the
// user table, so of several identical requests only one commits. That matters because a password
// that is set again gets a new salt, which ends the user's sessions.
func (w *Who) declare(ctx context.Context, q *Request) (a Answer, err error) {
	var d userDiff
	err = w.gate.change(ctx, func(r *userTable) error {
		if err := w.mayEdit(q); err != nil {
			return err
		}
		d = userDiff{}
		if err := d.declare(r, q, w.user); err != nil {
			return err
		}
		if q.DryRun || len(d.changes) == 0 && !d.creates {
			return errUnchanged
		}
		return nil
	})
	if errors.Is(err, errUnchanged) {
		return Answer{Changes: d.changes}, nil
	}
	if err == nil {
		a.Changes = d.changes
		a.Unreached, err = w.gate.spread(ctx, d.revokes)
	}
	w.Audit(fmt.Sprintf("%s %.64s %s", q.Verb, q.Name, strings.Join(a.Changes, ", ")), err)
	return a, err
}

// userDiff edits a user table and records what it changes.
type userDiff struct {
	changes []string
	creates bool
	revokes bool // some change may reduce access
}

func (d *userDiff) add(change string, revokes bool) {
	d.changes, d.revokes = append(d.changes, change), d.revokes || revokes
}

func (d *userDiff) declare(r *userTable, q *Request, by string) error {
	var old user
	if u := r.Users[q.Name]; u != nil {
		old = user{slices.Clone(u.Rules), u.Password, u.Disabled}
	} else {
		d.creates = true
	}
	hash := old.Password
	if q.Password != nil && (hash == "" || !matches(hash, *q.Password)) {
		var err error
		if hash, err = hashPassword(*q.Password); err != nil {
			return err
		}
		d.add("set password", old.Password != "")
	}
	if err := r.setUser(q, hash); err != nil {
		return err
	}
	u := r.Users[q.Name]
	for _, rule := range u.Rules {
		if !slices.Contains(old.Rules, rule) {
			d.add("grant "+rule.String(), false)
		}
	}
	for _, rule := range old.Rules {
		if !slices.Contains(u.Rules, rule) {
			d.add("revoke "+rule.String(), true)
		}
	}
	switch {
	case u.Disabled && !old.Disabled:
		d.add("disable", true)
	case !u.Disabled && old.Disabled:
		d.add("enable", false)
	}
	if q.Tokens == nil {
		return nil
	}
	return d.declareTokens(r, q, by)
}

func (d *userDiff) declareTokens(r *userTable, q *Request, by string) error {
	now, declared := time.Now(), map[string]bool{}
	for _, secret := range q.Tokens {
		id, err := TokenID(secret)
		if err != nil {
			return err
		}
		declared[id] = true
		switch t := r.Tokens[id]; {
		case t != nil && t.User != q.Name:
			return invalid(fmt.Sprintf("the token %s belongs to the user %s", id, t.User), "give each user a token of its own")
		case t == nil || t.Hash != hashToken(secret) || t.expired(now):
			d.add("set token "+id, t != nil)
			r.Tokens[id] = &token{Token{ID: id, User: q.Name, Note: declaredNote, By: by, Created: now.UTC().Truncate(time.Second)}, hashToken(secret)}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.Tokens)) {
		if t := r.Tokens[id]; t.User == q.Name && t.Note == declaredNote && !declared[id] {
			d.add("remove token "+id, true)
			delete(r.Tokens, id)
		}
	}
	return nil
}
