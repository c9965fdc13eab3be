package provision

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

const (
	secureFlag = "--secure"
	tokenFile  = "worker.token"
	// tokenIDLength is the length of the public part of the workers' token.
	tokenIDLength = 12
)

// gridSecurity is what a provisioner needs to run the members of a secured grid. It has no login of its own: it owns
// the members' data directories, and so uses their admin sockets.
type gridSecurity struct {
	on       bool
	rules    access.Rules // of the workers' user
	declared bool         // the grid has that user, with these rules
}

// addRules adds to the workers' rules. None is ever revoked, since an older version may need it.
func (s *gridSecurity) addRules(rules access.Rules) {
	for _, r := range rules {
		if !slices.Contains(s.rules, r) {
			s.rules, s.declared = append(s.rules, r), false
		}
	}
}

// prepareSecurity decides whether the members are secured: by the file, or because they already are.
func (p *provisioner) prepareSecurity() {
	s := &p.security
	s.on = p.file.Local.Secure || slices.Contains(p.file.Local.Args, secureFlag) || slices.ContainsFunc(p.members.slots, p.hasCerts)
	s.addRules(append(access.Rules{{Right: access.Run, Name: p.file.Unit}}, p.file.WorkerRules...))
	if first := p.members.slots[0]; s.on {
		p.sayf("secured: commands take --admin %s, and clients a user and %s", p.dataDir(first.name()), filepath.Join(p.certsDir(first), cert.AuthorityFile))
	}
}

func (p *provisioner) certsDir(m *memberSlot) string {
	switch dir, _ := cutFlag(p.file.Local.Args, "certs"); {
	case dir == "":
		return filepath.Join(p.dataDir(m.name()), cert.DefaultDir)
	case filepath.IsAbs(dir):
		return dir
	default:
		return filepath.Join(p.base, dir)
	}
}

func (p *provisioner) hasCerts(m *memberSlot) bool { return cert.Present(p.certsDir(m)) }

// memberArgs returns members.args without --secure, with which every member would create an authority of its own.
func (p *provisioner) memberArgs() []string {
	return slices.DeleteFunc(slices.Clone(p.file.Local.Args), func(arg string) bool { return arg == secureFlag })
}

// admission returns the arguments and variables with which a member gets its certificates, and whether it can start
// now. The first member of a new grid creates the authority. Every other one waits for a running member's join token.
func (p *provisioner) admission(ctx context.Context, m *memberSlot) (args, env []string, mayStart bool) {
	switch {
	case !p.security.on || p.hasCerts(m):
		return nil, nil, true
	case !slices.ContainsFunc(p.members.slots, p.hasCerts):
		return []string{secureFlag}, nil, m == p.members.slots[0]
	}
	answer, err := p.administer(ctx, access.Request{Verb: access.Invite, Name: string(cert.Member), Uses: 1, Life: cert.JoinTime})
	if p.everReady { // before that, the other members are still starting
		p.warn("get a join token for member "+m.name(), err)
	}
	return nil, []string{serve.JoinVariable + "=" + answer.Secret}, err == nil
}

// adminDialer reaches each member through its own admin socket, so that no connection depends on another member. A
// member that is not the provisioner's is reached through one that is.
func (p *provisioner) adminDialer() wire.Dialer {
	// Connections are made on other goroutines, so the dialer does not read the slots.
	dirs := map[string]string{}
	var all []string
	for number := 1; number <= autoscale.MaxMembers; number++ {
		m := &memberSlot{number: number}
		all = append(all, p.dataDir(m.name()))
		dirs[strconv.Itoa(p.port(m, peerPort))] = p.dataDir(m.name())
	}
	return func(ctx context.Context, addr string) (conn net.Conn, err error) {
		_, port, _ := net.SplitHostPort(addr) // an address without a port has no directory
		if dir, own := dirs[port]; own && addr == net.JoinHostPort("127.0.0.1", port) {
			return access.AdminDialer(dir)(ctx, access.ThisMember)
		}
		for _, dir := range all {
			if conn, err = access.AdminDialer(dir)(ctx, addr); err == nil {
				break
			}
		}
		return conn, err
	}
}

// administer sends a request about users or certificates to the running members, until one has carried it out.
func (p *provisioner) administer(ctx context.Context, q access.Request) (answer access.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	request, err := json.Marshal(access.Envelope{Do: access.Do, Request: q})
	if err != nil {
		return answer, err
	}
	err = errors.New("no member with certificates is running")
	for _, m := range p.members.slots {
		if x := p.find(m.name()); x == nil || x.State == autoscale.Stopping || !p.hasCerts(m) {
			continue
		}
		var conn *wire.Conn
		if conn, err = wire.Connect(ctx, access.AdminDialer(p.dataDir(m.name())), access.ThisMember, wire.PurposeRequests, 0); err != nil {
			continue
		}
		var reply []byte
		reply, err = cluster.NewRemote(conn).Operate(ctx, request)
		if conn.Close(); err == nil {
			err = json.Unmarshal(reply, &answer)
			break
		}
	}
	return answer, err
}

// declareWorkerUser gives the workers of secured members a user, UNIT-worker, and reports whether they can start.
func (p *provisioner) declareWorkerUser(ctx context.Context) bool {
	s := &p.security
	if !s.on || s.declared || hasLogin(p.file.Run) && p.file.WorkerRules == nil {
		return true
	}
	token, err := os.ReadFile(p.dir.path(tokenFile))
	if errors.Is(err, fs.ErrNotExist) {
		token = []byte("sgt_" + rand.Text()[:tokenIDLength] + "_" + rand.Text() + rand.Text())
		err = writeFile(p.dir.path(tokenFile), strings.NewReader(string(token)), 0o600)
	}
	if err == nil {
		_, err = p.administer(ctx, access.Request{Verb: access.DeclareUser, Name: p.file.Unit + "-worker", Grant: s.rules, Tokens: []string{string(token)}})
	}
	p.warn("create the workers' user", err)
	s.declared = err == nil
	return s.declared
}

// withLogin adapts a version's command line to a secured grid. A worker gets the provisioner's token unless it has a
// login of its own, and a member, which refuses a login, loses it.
func (p *provisioner) withLogin(words []string, member bool) []string {
	switch own := hasLogin(words); {
	case !p.security.on:
	case member:
		for _, name := range serve.CredentialFlags {
			if own || name == "ca" {
				_, words = cutFlag(words, name)
			}
		}
	case !own:
		if i := slices.IndexFunc(p.members.slots, p.hasCerts); i >= 0 {
			words = append(words, "--ca", filepath.Join(p.certsDir(p.members.slots[i]), cert.AuthorityFile), "--token-file", p.dir.path(tokenFile))
		}
	}
	return words
}

func hasLogin(words []string) bool {
	token, _ := cutFlag(words, "token-file")
	password, _ := cutFlag(words, "password-file")
	return token+password != ""
}

// cutFlag returns the last value of a flag, given as --name=value or as two words, and the other words.
func cutFlag(words []string, name string) (value string, rest []string) {
	for i := 0; i < len(words); i++ {
		if joined, ok := strings.CutPrefix(words[i], "--"+name+"="); ok {
			value = joined
		} else if words[i] == "--"+name && i+1 < len(words) {
			i++
			value = words[i]
		} else {
			rest = append(rest, words[i])
		}
	}
	return value, rest
}
