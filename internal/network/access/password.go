package access

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/argon2"
)

const (
	minPasswordBytes = 8
	maxPasswordBytes = 256

	// The cost of argon2id. A hash names it, so that a later version can raise it.
	hashPasses = 2
	hashKiB    = 19 << 10
	hashBytes  = 32
	hashPrefix = "$argon2id$v=19$m=19456,t=2,p=1$"

	// A host may try guessBurst wrong passwords for a user, and then one per guessEvery.
	guessBurst = 10
	guessEvery = time.Second
	// slowGuess is how many guesses a wrong password counts for if it needed a slow hash.
	slowGuess = 5
	// guessers is the number of rate limiters. Pairs of host and user that hash to the same one
	// share its limit.
	guessers = 1 << 12

	// After a wrong password, hashing pauses for throttleFactor times as long as that hash took, up
	// to maxThrottle.
	throttleFactor = 20
	maxThrottle    = time.Second
)

var (
	errPassword = errors.New("wrong password")
	errGuessing = errors.New("too many wrong passwords from this host")
	errBusy     = errors.New("too many passwords are being checked")
)

// passwordVerifier checks passwords at a bounded CPU cost. It computes one slow hash at a time, and
// only until it has seen the correct password once. After that it compares a keyed digest cached in
// memory.
type passwordVerifier struct {
	key  [32]byte
	seed maphash.Seed
	turn chan time.Time // holds when the next hash may begin, unless one is being computed

	mu struct {
		sync.Mutex
		known   map[string][]byte // digests by hash
		guesses [guessers]guessLimiter
	}
}

// guessLimiter limits the wrong passwords of one host for one user. Repeating the last wrong
// password does not count, so a program with an outdated password does not lock out others on its
// host.
type guessLimiter struct {
	rateLimiter
	last []byte // its digest
}

func (g *guessLimiter) add(digest []byte, cost time.Duration) {
	g.spend(cost)
	g.last = digest
}

// rateLimiter is a leaky bucket, represented by the time at which it will be empty.
type rateLimiter struct{ empty time.Time }

func (a *rateLimiter) exhausted(burst int, every time.Duration) bool {
	return time.Until(a.empty) > time.Duration(burst-1)*every
}

func (a *rateLimiter) spend(every time.Duration) {
	a.empty = time.Now().Add(max(time.Until(a.empty), 0) + every)
}

func (p *passwordVerifier) prepare() {
	rand.Read(p.key[:])
	p.seed, p.turn, p.mu.known = maphash.MakeSeed(), make(chan time.Time, 1), map[string][]byte{}
	p.turn <- time.Time{}
}

// hashPassword returns the form in which a new password is kept.
func hashPassword(password string) (string, error) {
	if len(password) < minPasswordBytes || len(password) > maxPasswordBytes || strings.HasPrefix(password, tokenPrefix) {
		return "", invalid(fmt.Sprintf("a password has %d to %d bytes and does not begin with %s", minPasswordBytes, maxPasswordBytes, tokenPrefix), "choose another one")
	}
	var salt [16]byte
	rand.Read(salt[:])
	return hashWith(password, salt[:]), nil
}

func hashWith(password string, salt []byte) string {
	sum := argon2.IDKey([]byte(password), salt, hashPasses, hashKiB, 1, hashBytes)
	return hashPrefix + base64.RawStdEncoding.EncodeToString(salt) + "$" + base64.RawStdEncoding.EncodeToString(sum)
}

func matches(hash, password string) bool {
	text, _, _ := strings.Cut(strings.TrimPrefix(hash, hashPrefix), "$")
	salt, err := base64.RawStdEncoding.DecodeString(text)
	return err == nil && hmac.Equal([]byte(hash), []byte(hashWith(password, salt)))
}

func (p *passwordVerifier) verify(ctx context.Context, hash, password, host string) error {
	mac := hmac.New(sha256.New, p.key[:])
	mac.Write([]byte(hash + password))
	digest, guesser := mac.Sum(nil), maphash.String(p.seed, hash+host)%guessers
	if decided, err := p.recall(hash, digest, guesser); decided {
		return err
	}
	var next time.Time
	select {
	case next = <-p.turn:
		defer func() { p.turn <- next }()
	case <-ctx.Done():
		return errBusy
	}
	if decided, err := p.recall(hash, digest, guesser); decided { // an earlier login may have settled it
		return err
	}
	time.Sleep(time.Until(next))
	began := time.Now()
	right := matches(hash, password)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !right {
		p.mu.guesses[guesser].add(digest, slowGuess*guessEvery)
		next = time.Now().Add(min(throttleFactor*time.Since(began), maxThrottle))
		return errPassword
	}
	p.mu.known[hash] = digest
	return nil
}

// recall decides from the cache, without the slow hash, if it can. A host over its limit is
// rejected even if the password is correct.
func (p *passwordVerifier) recall(hash string, digest []byte, guesser uint64) (decided bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known, guesses := p.mu.known[hash], &p.mu.guesses[guesser]
	switch {
	case guesses.exhausted(guessBurst, guessEvery):
		return true, errGuessing
	case hmac.Equal(guesses.last, digest):
		return true, errPassword
	case known == nil:
		return false, nil
	case hmac.Equal(known, digest):
		return true, nil
	}
	guesses.add(digest, guessEvery)
	return true, errPassword
}

// keepOnly evicts the cached passwords that are not valid in e.
func (p *passwordVerifier) keepOnly(e *edition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.mu.known, func(hash string, _ []byte) bool { return e.passes[hash] == nil })
}
