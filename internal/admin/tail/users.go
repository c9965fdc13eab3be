package tail

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// UserChange is one difference between two versions of a grid's users and tokens. It has no secret and no hash.
type UserChange struct {
	User  string `json:"user"`
	Token string `json:"token,omitempty"` // the id
	Rule  string `json:"rule,omitempty"`
	What  string `json:"what"`
}

// userTable is what matters here of the users and tokens in a grid's account.
type userTable struct {
	Users map[string]*struct {
		Rules    []string `json:"rules"`
		Password string   `json:"password"`
		Disabled bool     `json:"disabled"`
	} `json:"users"`
	Tokens map[string]*access.Token `json:"tokens"`
}

// compareUsers returns how the users of an account differ from earlier ones: the changes that took access away, and the others.
// A token that has expired by now is left out.
func compareUsers(before, after string, now time.Time) (revoked, granted []UserChange, err error) {
	old, next := new(userTable), new(userTable)
	if err := errors.Join(json.Unmarshal([]byte(cmp.Or(before, "{}")), old), json.Unmarshal([]byte(cmp.Or(after, "{}")), next)); err != nil {
		return nil, nil, fmt.Errorf("tail: the users do not read: %w", err)
	}
	revoked, granted = old.onlyHere(next, "removed", now), next.onlyHere(old, "added", now)
	for _, name := range slices.Sorted(maps.Keys(old.Users)) {
		was, is := old.Users[name], next.Users[name]
		switch {
		case is == nil:
			continue
		case is.Disabled && !was.Disabled:
			revoked = append(revoked, UserChange{User: name, What: "user disabled"})
		case was.Disabled && !is.Disabled:
			granted = append(granted, UserChange{User: name, What: "user enabled"})
		}
		switch was.Password {
		case is.Password:
		case "":
			granted = append(granted, UserChange{User: name, What: "password set"})
		default:
			revoked = append(revoked, UserChange{User: name, What: "password changed"})
		}
	}
	return revoked, granted, nil
}

// onlyHere lists the users, rules and tokens that another table lacks.
func (r *userTable) onlyHere(other *userTable, verb string, now time.Time) (changes []UserChange) {
	for _, name := range slices.Sorted(maps.Keys(r.Users)) {
		var shared []string
		if u := other.Users[name]; u != nil {
			shared = u.Rules
		} else {
			changes = append(changes, UserChange{User: name, What: "user " + verb})
		}
		for _, rule := range r.Users[name].Rules {
			if !slices.Contains(shared, rule) {
				changes = append(changes, UserChange{User: name, Rule: rule, What: "rule " + verb})
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.Tokens)) {
		if t := r.Tokens[id]; other.Tokens[id] == nil && (t.Expires.IsZero() || t.Expires.After(now)) {
			changes = append(changes, UserChange{User: t.User, Token: id, What: "token " + verb})
		}
	}
	return changes
}
