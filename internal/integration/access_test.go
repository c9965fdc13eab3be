package integration_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// Rules decide as their text says, read as regular expressions.
func TestRulesAgainstTheirText(t *testing.T) {
	levels := []string{"read", "take", "write"}
	word := rapid.SampledFrom([]string{"a", "ab", "b", "space", "spacegrid.", "spacegrid.a"})
	rapid.Check(t, func(t *rapid.T) {
		level, name, key := rapid.IntRange(0, 2).Draw(t, "level"), word.Draw(t, "space"), word.Draw(t, "key")
		texts, want := []string{"call:*", "operate", "grant"}, false
		for range 6 {
			has := rapid.IntRange(0, 2).Draw(t, "has")
			pattern := word.Draw(t, "name") + rapid.SampledFrom([]string{":", "*:"}).Draw(t, "star") + rapid.SampledFrom([]string{"*", "a*", "ab*"}).Draw(t, "prefix")
			texts = append(texts, levels[has]+":"+pattern)
			fits := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")).MatchString(name + ":" + key)
			want = want || fits && has >= level && strings.Contains(name, ".") == strings.Contains(pattern, ".")
		}
		rules, err := access.ParseRules(texts...)
		if got := rules.Allow(access.Need{Right: access.Read + access.Right(level), Name: name, Key: []byte(key)}); err != nil || got != want {
			t.Fatalf("%v allow it: %t, %v", texts, got, err)
		}
	})
}

// The spaces that hold what only operators may change are read-only for others, also under the pattern for all system
// spaces. The spaces that workers use are not.
func TestSpacesOfOperators(t *testing.T) {
	for _, c := range []struct {
		rules, space string
		want         access.Right
	}{
		{"own:spacegrid.*", access.FunctionSpace, access.Read},
		{"own:spacegrid.functions grant", access.FunctionSpace, access.Read},
		{"own:spacegrid.*", access.ScriptSpace, access.Read},
		{"own:spacegrid.*", "spacegrid.units", access.Read},
		{"own:spacegrid.* read:spacegrid.units", "spacegrid.units", access.Read},
		{"write:spacegrid.units", "spacegrid.units", access.Write},
		{"operate", "spacegrid.units", access.Own},
		{"operate", access.FunctionSpace, access.Write},
		{"admin", access.FunctionSpace, access.Own},
		{"admin", access.ScriptSpace, access.Own},
		{"own:spacegrid.*", access.TaskSpace, access.Own},
		{"own:spacegrid.*", access.LockSpace, access.Own},
		{"own:spacegrid.*", access.RateSpace, access.Own},
		{"own:spacegrid.*", access.DeadChangeSpace, access.Own},
	} {
		rules, err := access.ParseRules(strings.Fields(c.rules)...)
		if must(t, err); rules.Whole(c.space) != c.want {
			t.Errorf("%s gives the level %d on %s, want %d", c.rules, rules.Whole(c.space), c.space, c.want)
		}
		for level := access.Read; level <= access.Own; level++ {
			if got := rules.Allow(access.Need{Right: level, Name: c.space, Key: []byte("k")}); got != (level <= c.want) {
				t.Errorf("%s allows the level %d on a key of %s: %t", c.rules, level, c.space, got)
			}
		}
	}
}

// What could be meant in two ways is no rule.
func TestBadRules(t *testing.T) {
	for _, text := range []string{"", "read", "read:", "all:*", "read:a*b", "read:a:key", "read:a:*x*", "own:a:k*", "grant:a", "read:a b", "read:a,b"} {
		if rules, err := access.ParseRules(text); !errors.Is(err, grid.ErrInvalid) {
			t.Errorf("%q reads as %v", text, rules)
		}
	}
}

// A rule reads back as itself: one that did not would lock every user out.
func FuzzRule(f *testing.F) {
	f.Add("write:default:cart:*")
	f.Fuzz(func(t *testing.T, text string) {
		rules, _ := access.ParseRules(text)
		b, err := json.Marshal(rules)
		var again access.Rules
		if err := errors.Join(err, json.Unmarshal(b, &again)); err != nil || !slices.Equal(rules, again) {
			t.Fatalf("%v reads as %v: %v", rules, again, err)
		}
	})
}

// Guessing is slow, delays no other client, and leaves no secret in the log or in the user table.
func TestLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		g, _ := accesstest.Open(t, grid.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		const password = "correct-horse"
		accesstest.Do(t, g, access.Request{Verb: access.AddUser, Name: "ann", Password: new(password)})
		token := accesstest.Do(t, g, access.Request{Verb: access.AddToken, Name: "ann", Life: 10 * time.Second}).Secret
		login := func(user, secret, host string, want error) *access.Who {
			t.Helper()
			who, err := g.Gate().Login(t.Context(), user, secret, access.Origin{Addr: host + ":1"})
			if !errors.Is(err, want) {
				t.Errorf("%s with %s from %s: %v, want %v", user, secret, host, err, want)
			}
			return who
		}
		storm := func(guess func(int) string) {
			var all sync.WaitGroup
			for i := range 500 {
				all.Go(func() { login("ann", guess(i), "a", grid.ErrLogin) })
			}
			all.Wait()
		}
		storm(func(int) string { return "an-old-one" })
		byPassword := login("ann", password, "a", nil)
		storm(strconv.Itoa)
		login("ann", password, "a", grid.ErrLogin)
		byToken := login("", token, "a", nil)
		time.Sleep(time.Second)
		login("ann", password, "a", nil)
		login(password, "ann", "a", grid.ErrLogin)
		login("bob", token, "a", grid.ErrLogin)
		login("", token+"x", "a", grid.ErrLogin)
		login("(operator)", "", "a", grid.ErrLogin)

		must(t, byToken.Ended())
		time.Sleep(10 * time.Second)
		must(t, byPassword.Ended())
		kept := g.Gate().Roster()
		accesstest.Do(t, g, access.Request{Verb: access.AlterUser, Name: "ann", Password: new("")})
		if byToken.Ended() == nil || byPassword.Ended() == nil {
			t.Error("a login outlives its secret")
		}
		login("ann", "", "a", grid.ErrLogin)
		must(t, g.Close())
		if kept += log.String(); strings.Contains(kept, password) || strings.Contains(kept, token[20:]) {
			t.Error("a secret is kept")
		}
		if lines := strings.Count(kept, "result=refused"); lines < 200 || lines > 300 || !strings.Contains(kept, "user add ann") {
			t.Errorf("the audit log has %d refusals, or lacks the change", lines)
		}
	})
}

// Changes that are made at the same time all take effect, each once.
func TestConcurrentChanges(t *testing.T) {
	g, _ := accesstest.Open(t, grid.Config{})
	var all sync.WaitGroup
	for i := range 16 {
		all.Go(func() { accesstest.Add(t, g, fmt.Sprint("u", i), "monitor") })
	}
	all.Wait()
	if a := accesstest.Do(t, g, access.Request{Verb: access.List}); len(a.Users) != 16 || len(a.Tokens) != 16 {
		t.Errorf("%d users, %d tokens", len(a.Users), len(a.Tokens))
	}
}
