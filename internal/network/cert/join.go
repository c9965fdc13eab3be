package cert

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// JoinTime is how long a join token holds unless its maker says otherwise.
	JoinTime    = time.Hour
	maxJoinTime = 7 * day
	maxUses     = 256 // of one token
	maxInvited  = 256 // tokens that hold at a time

	tokenPrefix = "sgj_"
	secretBytes = 16

	askTime  = 5 * time.Second // for one try to get files from a member
	askPause = time.Second
)

// joinToken has what a new process needs to join: a member's address, the hash that identifies its
// authority, and the secret to present.
type joinToken struct {
	authority [sha256.Size]byte // the hash of its certificate
	secret    [secretBytes]byte
	addr      string
}

func (t *joinToken) encode() string {
	b := slices.Concat(t.authority[:], t.secret[:], wire.AppendString(nil, t.addr))
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(b)
}

func parseToken(text string) (t joinToken, err error) {
	rest, ok := strings.CutPrefix(text, tokenPrefix)
	b, err := base64.RawURLEncoding.DecodeString(rest)
	b = b[copy(t.authority[:], b):]
	p := wire.NewParser(b[copy(t.secret[:], b):])
	if t.addr = p.String(len(b)); !ok || err != nil || p.End() != nil {
		return t, errors.New("this is not a whole join token (it begins with " + tokenPrefix + "; spacegrid join-token makes one)")
	}
	return t, nil
}

// invitations are the join tokens that a member has made. They live in its memory alone, so
// they need no cluster, and end with the process.
type invitations struct {
	sync.Mutex
	byHash map[[sha256.Size]byte]*invitation // of the secret
}

type invitation struct {
	role  Role
	until time.Time
	uses  int
	keys  []string // public keys that have used the token; each may retry after a lost reply
}

// Invite returns a token with which so many processes of a role can join through this member.
func (k *Keeper) Invite(role Role, uses int, life time.Duration) (string, error) {
	h := k.state.Load()
	switch {
	case h.signer == nil:
		return "", errors.New("the certificates of this grid are issued externally: get one from that authority and start the new process with --certs")
	case role != Member && role != Writer, uses < 1, uses > maxUses, life <= 0, life > maxJoinTime:
		return "", fmt.Errorf("a join token is for 1 to %d members or writers, and is valid for at most %v", maxUses, maxJoinTime)
	}
	t := joinToken{authority: sha256.Sum256(h.signer.cert.Raw), addr: k.cfg.Members()[0]}
	rand.Read(t.secret[:])
	all := &k.invited
	all.Lock()
	defer all.Unlock()
	maps.DeleteFunc(all.byHash, func(_ [sha256.Size]byte, i *invitation) bool { return time.Now().After(i.until) })
	switch len(all.byHash) {
	case 0:
		all.byHash = map[[sha256.Size]byte]*invitation{}
	case maxInvited:
		return "", fmt.Errorf("this member has issued %d join tokens that are still valid: ask another member", maxInvited)
	}
	all.byHash[sha256.Sum256(hex.AppendEncode(nil, t.secret[:]))] = &invitation{role: role, until: time.Now().Add(life), uses: uses}
	return t.encode(), nil
}

func (all *invitations) use(o *Opening, cluster string) error {
	const another = " (make another one with spacegrid join-token)"
	all.Lock()
	defer all.Unlock()
	switch i := all.byHash[sha256.Sum256([]byte(o.Secret))]; {
	case i == nil || time.Now().After(i.until):
		return errors.New("the join token has expired, or the member that made it was restarted" + another)
	case i.role != o.As.Role:
		return errors.New("the join token is for a " + string(i.role) + another)
	case i.role == Member && o.As.Cluster != cluster:
		return fmt.Errorf("the join token is for the cluster %q (say so with --cluster)", cluster)
	case slices.Contains(i.keys, string(o.Key)):
	case len(i.keys) == i.uses:
		return errors.New("the join token is used up" + another)
	default:
		i.keys = append(i.keys, string(o.Key))
	}
	return nil
}

// admitJoiner returns the certificate files for a joining process. A member gets the authority's
// key: it is about to receive all the data anyway, and can then renew its certificate on its own.
func (k *Keeper) admitJoiner(h *certState, o *Opening) (files, error) {
	key, err := x509.ParsePKIXPublicKey(o.Key)
	if err != nil {
		return nil, errors.New("the request has no public key")
	}
	if err := k.invited.use(o, h.self.Cluster); err != nil {
		return nil, err
	}
	if o.As.Role == Writer {
		sum := sha256.Sum256(o.Key)
		return k.forWriter(h, hex.EncodeToString(sum[:4]), key)
	}
	return files{
		AuthorityFile: h.files[AuthorityFile], authorityKeyFile: h.files[authorityKeyFile], gossipFile: h.gossip.file(),
	}, nil
}

// forWriter signs a certificate without hosts: no client is to take a writer for a member.
func (k *Keeper) forWriter(h *certState, name string, key crypto.PublicKey) (files, error) {
	leaf, err := h.signer.sign(Identity{Role: Writer, Cluster: h.self.Cluster, Name: name}, nil, key, time.Now())
	return files{AuthorityFile: h.files[AuthorityFile], leafFile: leaf, membersFile: strings.Join(k.cfg.Members(), "\n") + "\n"}, err
}

// join redeems the token and writes the files that it receives to the directory.
func (k *Keeper) join(ctx context.Context) error {
	t, err := parseToken(k.cfg.Token)
	if err != nil {
		return err
	}
	key, keyPEM, err := newKey()
	if err != nil {
		return err
	}
	c := &clientHandshake{Opening: Opening{For: forJoin, Secret: hex.EncodeToString(t.secret[:]), As: k.cfg.Self}, trust: t.trust}
	if c.Key, err = x509.MarshalPKIXPublicKey(key.Public()); err != nil {
		return err
	}
	for said := false; ; said = true {
		given, err := k.ask(ctx, c, t.addr)
		if _, rejected := errors.AsType[*wire.RejectedError](err); rejected {
			return errors.New("join at " + err.Error()) // not to be taken for a client's login
		}
		if err == nil {
			if given[leafFile] != "" {
				given[leafKeyFile] = keyPEM
			}
			return given.write(k.cfg.Dir)
		}
		if !said {
			k.cfg.Logger.Warn("waiting for the member that made the join token", "addr", t.addr, "err", err)
		}
		if !backoff.Pause(ctx, askPause) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// trust accepts a member of the authority that the token names.
func (t *joinToken) trust(chain []*x509.Certificate) error {
	at := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return sha256.Sum256(c.Raw) == t.authority })
	if at < 0 {
		return errors.New("it belongs to another grid than the join token (make a new one with spacegrid join-token)")
	}
	_, err := verify(chain, x509.VerifyOptions{Roots: poolOf(chain[at : at+1])}, Identity{Role: Member})
	return err
}

func (k *Keeper) ask(ctx context.Context, c *clientHandshake, addr string) (files, error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	nc, given, err := c.open(ctx, k.cfg.Dial, addr)
	if err == nil {
		nc.Close()
	}
	return given, err
}

// renew fetches the next certificate of a writer that has joined, if renewal is due. The key stays
// the same, so the directory has a matching pair even if the process exits midway.
func (k *Keeper) renew(ctx context.Context) {
	h := k.state.Load()
	if !h.due() {
		return
	}
	for addr := range strings.FieldsSeq(h.files[membersFile]) {
		given, err := k.ask(ctx, h.handshakeFor(forRenew, Member), addr)
		if err == nil {
			err = given.write(k.cfg.Dir)
		}
		if err == nil {
			return
		}
		k.cfg.Logger.Warn("a member does not renew the certificate", "addr", addr, "err", err)
	}
}
