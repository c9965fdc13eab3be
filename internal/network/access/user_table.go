package access

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Limits of the user table, which is replicated and stored as a whole.
const (
	maxUserTableBytes = 1 << 20 // some 4,000 users and tokens
	maxRules          = 64      // of one user
	maxNoteBytes      = 128
	keptChanges       = 64
)

const (
	tokenPrefix  = "sgt_"
	alphanumeric = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
)

// madeOf reports whether text has shortest to longest bytes, all of them from alphabet.
func madeOf(text, alphabet string, shortest, longest int) bool {
	return shortest <= len(text) && len(text) <= longest && strings.Trim(text, alphabet) == ""
}

func validUserName(name string) bool {
	return madeOf(name, alphanumeric+"_.@-", 1, 64) && strings.Contains(alphanumeric, name[:1])
}

// userTable holds the users and tokens of a grid. It is encoded as JSON, and contains secrets only
// as hashes.
type userTable struct {
	Users  map[string]*user  `json:"users"`
	Tokens map[string]*token `json:"tokens"` // by id
	// Changes holds the ids of the latest edits, so that the author of an edit can tell that it was
	// committed.
	Changes []string `json:"changes"`
}

type user struct {
	Rules    Rules  `json:"rules"`
	Password string `json:"password,omitempty"`
	Disabled bool   `json:"disabled,omitempty"`
}

type token struct {
	Token
	Hash string `json:"hash"`
}

// User is what administrators see of a user.
type User struct {
	Name        string `json:"name"`
	Rules       Rules  `json:"rules"`
	HasPassword bool   `json:"has_password"`
	Disabled    bool   `json:"disabled"`
}

// Token is what administrators see of a token. A token has the permissions of its user.
type Token struct {
	ID      string    `json:"id"`
	User    string    `json:"user"`
	Note    string    `json:"note,omitempty"`
	By      string    `json:"by"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires,omitzero"`
}

func (t *Token) expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

// hashToken needs no slow hash: a token has 130 random bits.
func hashToken(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return base64.RawStdEncoding.EncodeToString(sum[:])
}

func parseUserTable(text string) (*userTable, error) {
	r := &userTable{Users: map[string]*user{}, Tokens: map[string]*token{}}
	if err := json.Unmarshal([]byte(cmp.Or(text, "{}")), r); err != nil {
		return nil, fmt.Errorf("access: cannot decode the users of this grid: %w", err)
	}
	return r, nil
}

func noUser(name string) error {
	return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("there is no user %.64q", name), Hint: "spacegrid user list shows the existing users"}
}

// setUser carries out a request that adds or changes a user. hash is that of its password.
func (r *userTable) setUser(q *Request, hash string) error {
	u := r.Users[q.Name]
	switch {
	case u != nil && q.Verb == AddUser:
		return &space.Error{Code: space.CodeExists, Detail: fmt.Sprintf("the user %s exists", q.Name), Hint: "spacegrid user grant and user passwd change it"}
	case u != nil:
	case q.Verb == AlterUser:
		return noUser(q.Name)
	case !validUserName(q.Name):
		return invalid(fmt.Sprintf("%.64q is not a valid user name", q.Name), "use up to 64 letters, digits, '_', '.', '@' and '-'")
	default:
		u = &user{Disabled: q.Verb == PutUser}
		r.Users[q.Name] = u
	}
	for _, rule := range q.Revoke {
		if !slices.Contains(u.Rules, rule) {
			return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("the user %s has no rule %s", q.Name, rule), Hint: "name it as spacegrid user list does"}
		}
	}
	u.Rules = slices.DeleteFunc(u.Rules, func(rule Rule) bool {
		return q.RevokeAll || q.RevokeChannels && rule.OnChannels() || slices.Contains(q.Revoke, rule)
	})
	for _, rule := range q.Grant {
		if !slices.Contains(u.Rules, rule) {
			u.Rules = append(u.Rules, rule)
		}
		if len(u.Rules) > maxRules {
			return invalid(fmt.Sprintf("a user has at most %d rules", maxRules), "one rule such as read:shop* covers many spaces")
		}
	}
	if q.Password != nil {
		u.Password = hash
	}
	if q.Disabled != nil {
		u.Disabled = *q.Disabled
	}
	return nil
}

func (r *userTable) removeUser(name string) error {
	if r.Users[name] == nil {
		return noUser(name)
	}
	delete(r.Users, name)
	maps.DeleteFunc(r.Tokens, func(_ string, t *token) bool { return t.User == name })
	return nil
}

// addToken returns the secret of a new token. Those that have expired make room.
func (r *userTable) addToken(q *Request, by string, now time.Time) (string, error) {
	switch {
	case r.Users[q.Name] == nil:
		return "", noUser(q.Name)
	case q.Life < 0 || len(q.Note) > maxNoteBytes:
		return "", invalid(fmt.Sprintf("a token must expire in the future, and its note may have at most %d bytes", maxNoteBytes), "")
	}
	maps.DeleteFunc(r.Tokens, func(_ string, t *token) bool { return t.expired(now) })
	t := Token{ID: strings.ToLower(rand.Text()[:12]), User: q.Name, Note: q.Note, By: by, Created: now.UTC().Truncate(time.Second)}
	if q.Life > 0 {
		t.Expires = now.UTC().Add(q.Life)
	}
	secret := tokenPrefix + t.ID + "_" + strings.ToLower(rand.Text())
	r.Tokens[t.ID] = &token{t, hashToken(secret)}
	return secret, nil
}

func (r *userTable) removeToken(id string) error {
	if r.Tokens[id] == nil {
		return &space.Error{Code: space.CodeNotFound, Detail: "there is no token with this id", Hint: "spacegrid token list shows the existing tokens"}
	}
	delete(r.Tokens, id)
	return nil
}

// list returns users and tokens in the order of their names.
func (r *userTable) list() (a Answer) {
	for _, name := range slices.Sorted(maps.Keys(r.Users)) {
		u := r.Users[name]
		a.Users = append(a.Users, User{Name: name, Rules: append(Rules{}, u.Rules...), HasPassword: u.Password != "", Disabled: u.Disabled})
	}
	for _, id := range slices.Sorted(maps.Keys(r.Tokens)) {
		a.Tokens = append(a.Tokens, r.Tokens[id].Token)
	}
	return a
}
