package cert

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// authority makes a CA certificate: a root if parent is nil, and a renewal if same is not.
func (s *site) authority(name string, life time.Duration, parent, same *authority) *authority {
	key, _, _ := newKey()
	if same != nil {
		key = same.key.(*ecdsa.PrivateKey)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-365 * day), NotAfter: time.Now().Add(life),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	if parent == nil {
		parent = &authority{template, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent.cert, key.Public(), parent.key)
	s.says(err, "")
	c, err := x509.ParseCertificate(der)
	s.says(err, "")
	return &authority{c, key}
}

// filesOf returns the files of member m2 with a leaf of 90 days.
func (s *site) filesOf(issuer *authority, roots ...*authority) files {
	key, keyPEM, _ := newKey()
	leaf, err := issuer.sign(Identity{Member, "c", "m2"}, nil, key.Public(), time.Now())
	s.says(err, "")
	f := files{gossipFile: s.first.state.Load().files[gossipFile], leafFile: leaf, leafKeyFile: keyPEM}
	for _, root := range roots {
		f[AuthorityFile] += certPEM(root.cert.Raw)
	}
	return f
}

func (s *site) load(f files) (*Keeper, error) {
	cfg := s.first.cfg
	cfg.Dir, cfg.Self.Name = s.TempDir(), "m2"
	s.says(f.write(cfg.Dir), "")
	return Open(s.Context(), cfg)
}

func (s *site) wantStatus(k *Keeper, left time.Duration, alarm string) {
	s.Helper()
	if got := k.Status(); time.Until(got.Expires) != left || !strings.Contains(got.Alarm, alarm) || alarm == "" && got.Alarm != "" {
		s.Errorf("%v are left and the alarm is %q, want %v and %q", time.Until(got.Expires), got.Alarm, left, alarm)
	}
}

// The expiry is the earliest in the chain that peers verify, and other roots do not count.
func TestExpiryFollowsTheChain(t *testing.T) {
	withSite(t, func(s *site) {
		root, ending := s.authority("root", authorityLife, nil, nil), s.authority("ending root", 2*day, nil, nil)
		short := s.filesOf(s.authority("intermediate", time.Minute, root, nil), root)
		for _, x := range []struct {
			files
			left  time.Duration
			alarm string
		}{
			{short, time.Minute, `"intermediate" expires`},
			{s.filesOf(s.authority("intermediate", authorityLife, ending, nil), ending), 2 * day, `"ending root" expires`},
			{s.filesOf(root, s.authority("root", -day, nil, nil), root), leafLife, ""},
			{s.filesOf(ending, ending, s.authority("ending root", authorityLife, nil, ending)), leafLife, ""},
		} {
			k, err := s.load(x.files)
			s.says(err, "")
			s.wantStatus(k, x.left, x.alarm)
		}
		dir := s.TempDir()
		s.says(short.write(dir), "")
		s.says(NewPortTLS(filepath.Join(dir, leafFile), filepath.Join(dir, leafKeyFile)).Use(s.first), "")
		s.wantStatus(s.first, time.Minute, `"intermediate" expires`)
	})
}

// An authority with the same name and key replaces its older certificate in one step.
func TestRenewedAuthorityIsAccepted(t *testing.T) {
	withSite(t, func(s *site) {
		old := s.authority("root", 2*day, nil, nil)
		k, err := s.load(s.filesOf(old, old))
		s.says(err, "")
		namesake, renewed := s.authority("root", authorityLife, nil, nil), s.authority("root", authorityLife, nil, old)
		s.says(s.filesOf(namesake, namesake).write(k.cfg.Dir), "")
		k.reload()
		s.wantStatus(k, 2*day, "none of the authorities")
		s.says(s.filesOf(renewed, renewed).write(k.cfg.Dir), "")
		k.reload()
		s.wantStatus(k, leafLife, "")
	})
}

// A certificate file may hold its key, but the public file of authorities may not.
func TestFilesWithSeveralBlocks(t *testing.T) {
	withSite(t, func(s *site) {
		root := s.authority("root", authorityLife, nil, nil)
		f := s.filesOf(root, root)
		key := f[leafKeyFile]
		f[leafFile] = key + f[leafFile]
		_, err := s.load(f)
		s.says(err, "")
		delete(f, leafKeyFile)
		_, err = s.load(f)
		s.says(err, "")
		f[AuthorityFile] += key
		_, err = s.load(f)
		s.says(err, "contains a private key")
	})
}

// A gossip key that differs from the one in use raises an alarm until it is put back.
func TestChangedGossipKeyRaisesAnAlarm(t *testing.T) {
	withSite(t, func(s *site) {
		const alarm = "gossip.key has changed"
		inUse := s.first.state.Load().files[gossipFile]
		for _, x := range [][2]string{{base64.StdEncoding.EncodeToString(make([]byte, gossipKeyBytes)), alarm}, {"?", alarm}, {inUse + "\n", ""}} {
			s.says(files{gossipFile: x[0]}.write(s.first.cfg.Dir), "")
			s.first.reload()
			s.wantStatus(s.first, leafLife, x[1])
		}
	})
}
