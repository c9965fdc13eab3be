package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// userSpec is a user as the file declares it. Only members have the hashes of passwords and tokens,
// so a member does the comparison: see access.DeclareUser.
type userSpec struct {
	yamlfile.Entry
	request  access.Request
	tokenIDs []string
}

func (f *File) parseUser(e yamlfile.Entry) (*userSpec, error) {
	s := &userSpec{Entry: e, request: access.Request{Verb: access.DeclareUser, Name: e.Key}}
	q := &s.request
	var password string
	var disabled bool
	given, err := decode(e, decoders{
		"rules": list(func(text string) error {
			rules, err := access.ParseRules(text)
			q.Grant = append(q.Grant, rules...)
			return err
		}),
		"password-file": f.deferMissing(value(&password, f.secret)),
		"token-file":    f.deferMissing(list(func(path string) error { return f.addToken(s, path) })),
		"disabled":      value(&disabled, yamlfile.Bool),
	})
	q.RevokeAll = given["rules"]
	if given["password-file"] {
		q.Password = &password
	}
	if given["disabled"] {
		q.Disabled = &disabled
	}
	if given["token-file"] && q.Tokens == nil {
		q.Tokens = []string{}
	}
	return s, err
}

func (f *File) addToken(s *userSpec, path string) error {
	secret, err := f.secret(path)
	if err != nil {
		return err
	}
	id, err := access.TokenID(secret)
	if err != nil {
		return err
	}
	if slices.Contains(s.tokenIDs, id) || slices.ContainsFunc(f.users, func(u *userSpec) bool { return slices.Contains(u.tokenIDs, id) }) {
		return fmt.Errorf("the token id %s is used twice", id)
	}
	s.request.Tokens, s.tokenIDs = append(s.request.Tokens, secret), append(s.tokenIDs, id)
	return nil
}

func (p *planner) users(ctx context.Context, f *File) error {
	if p.Administer == nil {
		if len(f.users) > 0 {
			return f.users[0].Errorf("%w", access.ErrOpen)
		}
		return nil
	}
	if !f.sections["users"] {
		return nil
	}
	have, err := p.Administer(ctx, access.Request{Verb: access.List})
	if err != nil {
		return err
	}
	for _, s := range f.users {
		if err := p.user(ctx, s, slices.ContainsFunc(have.Users, func(u access.User) bool { return u.Name == s.Key })); err != nil {
			return s.Errorf("%w", err)
		}
	}
	for _, u := range have.Users {
		switch {
		case slices.ContainsFunc(f.users, func(s *userSpec) bool { return s.Key == u.Name }), !p.drops("user " + u.Name):
		case u.Name == p.caller.Name:
			return conflictf("pruning would remove the user %s, who is applying the file: list it, or use --admin", u.Name)
		default:
			p.administer(Change{Action: Drop, Kind: "user", Name: u.Name}, access.Request{Verb: access.RemoveUser, Name: u.Name})
		}
	}
	return nil
}

func (p *planner) user(ctx context.Context, s *userSpec, exists bool) error {
	trial := s.request
	trial.DryRun = true
	answer, err := p.Administer(ctx, trial)
	switch {
	case errors.Is(err, access.ErrDenied): // the caller could list users, so the verb is what the member rejects
		return conflictf("the member runs a release that cannot apply users: upgrade it")
	case err != nil:
		return err
	case !exists:
		p.administer(Change{Create, "user", s.Key, answer.Changes}, s.request)
	case len(answer.Changes) > 0:
		p.administer(Change{Alter, "user", s.Key, answer.Changes}, s.request)
	}
	return nil
}

func (p *planner) administer(c Change, q access.Request) {
	p.steps = append(p.steps, step{c, func(ctx context.Context) error {
		_, err := p.Administer(ctx, q)
		return err
	}})
}
