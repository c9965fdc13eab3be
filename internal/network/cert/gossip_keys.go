package cert

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// maxGossipKeys is the size of the ring: the key in use, and its successor or predecessor.
const maxGossipKeys = 2

// gossipKey is the secret that encrypts gossip.
type gossipKey [gossipKeyBytes]byte

// gossipKeys is a key ring. The first key encrypts, and each of them decrypts.
type gossipKeys []gossipKey

// parseGossipKeys reads a gossip.key. Every key ends with the padding of base64, so white space does not
// matter, and a key can be appended to a file that lacks its last newline.
func parseGossipKeys(text string) (keys gossipKeys, err error) {
	for encoded := range strings.SplitAfterSeq(strings.Join(strings.Fields(text), ""), "=") {
		if encoded == "" && keys != nil {
			break
		}
		key, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil || len(key) != gossipKeyBytes || len(keys) == maxGossipKeys {
			return nil, fmt.Errorf("%s needs %d bytes in base64, the same on all members (openssl rand -base64 32), and at most one more such key", gossipFile, gossipKeyBytes)
		}
		keys = append(keys, gossipKey(key))
	}
	return keys, nil
}

// next returns the keys that follow the current ones, given the content of the file. It refuses a change that
// would cut this member off from those that still have the current keys: the two must accept each other's
// first key. After an error it returns the current keys.
func (keys gossipKeys) next(text string) (gossipKeys, error) {
	next, err := parseGossipKeys(text)
	if err == nil && keys != nil && (!slices.Contains(keys, next[0]) || !slices.Contains(next, keys[0])) {
		err = fmt.Errorf("after a restart this member could not reach those that have the old %s (put it back; then append the new key "+
			"on all members, make it the first on all members, and remove the old one)", gossipFile)
	}
	if err != nil {
		return keys, err
	}
	return next, nil
}

// file returns the content of a gossip.key with these keys.
func (keys gossipKeys) file() string {
	var b []byte
	for _, key := range keys {
		b = append(base64.StdEncoding.AppendEncode(b, key[:]), '\n')
	}
	return string(b)
}

// fingerprints identifies the keys without revealing them.
func (keys gossipKeys) fingerprints() (all []string) {
	for _, key := range keys {
		sum := sha256.Sum256(key[:])
		all = append(all, hex.EncodeToString(sum[:4]))
	}
	return all
}

// announceGossipKeys passes keys that have just come into use to Config.OnGossipKeys.
func (k *Keeper) announceGossipKeys(keys gossipKeys) {
	if k.cfg.OnGossipKeys == nil {
		return
	}
	all := make([][]byte, len(keys))
	for i, key := range keys {
		all[i] = key[:]
	}
	k.cfg.OnGossipKeys(all)
}
