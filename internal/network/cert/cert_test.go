package cert

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// site is a network in memory with a first member, in virtual time.
type site struct {
	*testing.T
	net   *wire.Network
	first *Keeper
}

func withSite(t *testing.T, body func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, net: wire.NewNetwork()}
		var err error
		s.first, err = s.open(Member, "m1", Config{Create: true})
		s.says(err, "")
		body(s)
	})
}

// says expects an error with some words in it, or none.
func (s *site) says(err error, words string) {
	s.Helper()
	if (err == nil) != (words == "") || !strings.Contains(fmt.Sprint(err), words) {
		s.Fatalf("%v, want %q", err, words)
	}
}

// open starts a process that listens at name:1.
func (s *site) open(role Role, name string, c Config) (*Keeper, error) {
	c.Dir, c.Dial, c.Logger, c.Hosts = cmp.Or(c.Dir, s.TempDir()), s.net.Dialer(name), slog.New(slog.DiscardHandler), []string{name}
	c.Members = func() []string { return []string{name + ":1"} }
	if c.Self.Role = role; role == Member {
		c.Self = Identity{role, cmp.Or(c.Self.Cluster, "c"), name}
	}
	k, err := Open(s.Context(), c)
	if err != nil {
		return nil, err
	}
	l, err := s.net.Listen(name + ":1")
	s.says(err, "")
	mux := wire.NewMux(k.Listener(l, Hooks{Note: func(string, net.Addr, error) {}}), wire.MuxConfig{})
	s.Cleanup(func() { mux.Close() })
	return k, nil
}

func (s *site) invite(role Role) Config {
	token, err := s.first.Invite(role, 1, time.Hour)
	s.says(err, "")
	return Config{Token: token}
}

func (s *site) reach(dial wire.Dialer, name string) error {
	nc, err := dial(s.Context(), name+":1")
	if err == nil {
		nc.Close()
	}
	return err
}

// issue returns the files of a member whose certificate was signed externally at a given time.
func (s *site) issue(by *Keeper, id Identity, at time.Time) files {
	key, keyPEM, _ := newKey()
	h := by.state.Load()
	leaf, err := h.signer.sign(id, nil, key.Public(), at)
	s.says(err, "")
	return files{AuthorityFile: h.files[AuthorityFile], gossipFile: h.files[gossipFile], leafFile: leaf, leafKeyFile: keyPEM}
}

// A join token is good for its role, its uses, its time and its grid, and for nothing else.
func TestJoin(t *testing.T) {
	withSite(t, func(s *site) {
		refused := func(c Config, words string) {
			s.Helper()
			_, err := s.open(Member, "x", c)
			s.says(err, words)
		}
		once, late := s.invite(Member), s.invite(Member)
		refused(Config{Token: once.Token, Self: Identity{Cluster: "other"}}, "--cluster")
		m2, err := s.open(Member, "m2", once)
		s.says(err, "")
		s.says(errors.Join(s.reach(m2.Dialer(Member), "m1"), s.reach(s.first.Dialer(Member), "m2")), "")
		refused(once, "used up")
		refused(s.invite(Writer), "for a writer")
		refused(Config{Token: late.Token[:len(late.Token)-4]}, "not a whole")
		refused(Config{}, "join with a token")
		foreign, _ := parseToken(late.Token)
		foreign.authority[0]++
		refused(Config{Token: foreign.encode()}, "another grid")
		time.Sleep(2 * time.Hour)
		refused(late, "expired")

		// A lost key is had again by joining.
		s.says(os.Remove(filepath.Join(m2.cfg.Dir, authorityKeyFile)), "")
		refused(Config{Dir: m2.cfg.Dir, Create: true}, "copy it from another member")
		refused(Config{Dir: m2.cfg.Dir, Token: s.invite(Member).Token}, "")
	})
}

// Only a certificate of this grid, of this time and of a member opens a port as a member.
func TestWhoIsAdmitted(t *testing.T) {
	withSite(t, func(s *site) {
		other, err := s.open(Member, "other", Config{Create: true})
		s.says(err, "")
		_, err = s.open(Writer, "w", s.invite(Writer))
		s.says(err, "")
		now, member := time.Now(), Identity{Member, "c", "m2"}
		for _, x := range []struct {
			files
			words string
		}{
			{s.issue(s.first, member, now.Add(12*time.Hour)), ""},
			{s.issue(s.first, member, now.Add(2*day)), "clocks"},
			{s.issue(s.first, member, now.Add(-100*day)), "replace the certificate"},
			{s.issue(other, member, now), "same grid"},
			{s.issue(s.first, Identity{Member, "other", "m2"}, now), "--cluster"},
			{s.issue(s.first, Identity{Writer, "c", "m2"}, now), "is for spacegrid://writer"},
			{s.issue(s.first, Identity{}, now), "clients log in"},
			{nil, "no certificate"},
		} {
			for addr, role := range map[string]Role{"m1:1": Member, "w:1": Writer} {
				c := s.first.state.Load().handshakeFor(forMember, role)
				c.pair, _ = tls.X509KeyPair([]byte(x.files[leafFile]), []byte(x.files[leafKeyFile]))
				_, err := s.first.ask(s.Context(), c, addr)
				s.says(err, x.words)
			}
		}
		// A dialer also sends nothing to a peer with the wrong identity.
		s.says(s.reach(s.first.Dialer(Member), "w"), "is for spacegrid://writer")
		s.says(s.reach(s.first.Dialer(Writer), "other"), "same grid")
		s.says(s.reach(LoginDialer(s.net.Dialer("client"), s.first.state.Load().pool, "", "secret"), "w"), "not valid for any names")
	})
}

// Silent connections do not block others, and time out.
func TestSlowHandshakes(t *testing.T) {
	withSite(t, func(s *site) {
		began := time.Now()
		var slow []net.Conn
		for range 1100 {
			nc, err := s.net.Dialer("slow")(s.Context(), "m1:1")
			s.says(err, "")
			defer nc.Close()
			slow = append(slow, nc)
			synctest.Wait()
		}
		s.says(s.reach(s.first.Dialer(Member), "m1"), "")
		if io.ReadAll(slow[0]); time.Since(began) > time.Second {
			s.Error("the oldest has not made room")
		}
		if io.ReadAll(slow[len(slow)-1]); time.Since(began) > 6*time.Second {
			s.Error("the newest has stayed")
		}
	})
}

// A member and a writer that are left alone for a year still know each other.
func TestRenewal(t *testing.T) {
	withSite(t, func(s *site) {
		w, err := s.open(Writer, "w", s.invite(Writer))
		s.says(err, "")
		for range 18 {
			time.Sleep(20 * day)
			s.first.reload()
			w.renew(s.Context())
			w.reload()
			s.says(s.reach(s.first.Dialer(Writer), "w"), "")
			if alarm := w.Status().Alarm + s.first.Status().Alarm; alarm != "" {
				s.Fatal(alarm)
			}
		}
	})
}

// Files that would cut a member off raise an alarm and change nothing; good ones are taken.
func TestFilesAreTriedFirst(t *testing.T) {
	withSite(t, func(s *site) {
		dir, id, now := s.TempDir(), Identity{Member, "c", "m2"}, time.Now()
		s.says(s.issue(s.first, id, now).write(dir), "")
		k, err := s.open(Member, "m2", Config{Dir: dir})
		s.says(err, "")
		other, err := s.open(Member, "other", Config{Create: true})
		s.says(err, "")
		go k.Run(s.Context())
		for _, x := range []struct {
			files
			alarm string
		}{
			{files{leafFile: "half a file"}, "not a key pair"},
			{files{leafFile: s.issue(s.first, id, now)[leafFile]}, "not a key pair"},
			{s.issue(s.first, id, now.Add(-100*day)), "expired"},
			{s.issue(s.first, Identity{Member, "c", "m3"}, now), "--name"},
			{s.issue(other, id, now), "none of the authorities"},
			{s.issue(s.first, id, now.Add(-80*day)), "expires at"},
			{s.issue(s.first, id, now), ""},
		} {
			s.says(x.write(dir), "")
			time.Sleep(2*reloadInterval + time.Millisecond)
			if alarm := k.Status().Alarm; !strings.Contains(alarm, x.alarm) || x.alarm == "" && alarm != "" {
				s.Errorf("the alarm is %q, want %q", alarm, x.alarm)
			}
			s.says(s.reach(k.Dialer(Member), "m1"), "")
		}
	})
}

// From beyond loopback a client port accepts TLS and rejects plaintext.
func TestDoorBeyondLoopback(t *testing.T) {
	withSite(t, func(s *site) {
		portTLS := NewPortTLS("", "")
		s.says(portTLS.Use(s.first), "")
		l, err := s.net.Listen("m1:2")
		s.says(err, "")
		defer l.Close()
		for _, want := range []string{"use TLS", "PING"} {
			go func() {
				nc, _ := portTLS.Listener(l, "use TLS").Accept()
				io.CopyN(nc, nc, 4)
				nc.Close()
			}()
			nc, err := s.net.Dialer("client")(s.Context(), "m1:2")
			s.says(err, "")
			if want == "PING" {
				nc = tls.Client(nc, &tls.Config{RootCAs: s.first.state.Load().pool, ServerName: "m1"})
			}
			io.WriteString(nc, "PING")
			if got, err := io.ReadAll(nc); string(got) != want {
				s.Errorf("%q, %v; want %q", got, err, want)
			}
			nc.Close()
		}
	})
}

// What strangers send is read without a panic, and a token that reads is written back alike.
func FuzzStrangers(f *testing.F) {
	f.Add((&joinToken{addr: "m1:1"}).encode())
	f.Add("spacegrid://member/c/m1")
	f.Add("\x00\x00\x00\x02{}")
	f.Fuzz(func(t *testing.T, text string) {
		readMessage(strings.NewReader(text), new(Opening), maxOpeningBytes)
		if u, err := url.Parse(text); err == nil {
			if id, err := identityOf(&x509.Certificate{URIs: []*url.URL{u}}); err == nil && (id.Name == "" || id.Cluster == "") {
				t.Fatalf("%q names %v", text, id)
			}
		}
		if token, err := parseToken(text); err == nil {
			if again, _ := parseToken(token.encode()); again != token {
				t.Fatalf("%v reads as %v", token, again)
			}
		}
	})
}
