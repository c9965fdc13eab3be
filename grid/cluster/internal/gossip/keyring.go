package gossip

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/hashicorp/memberlist"
)

// Keyring holds gossip keys that can be changed while the member runs. The first key encrypts, and each of
// them decrypts, so members can change to a new key one by one. The zero value has no keys.
type Keyring struct{ ring memberlist.Keyring }

// Secure returns cfg with the ring in place of its Key. If the ring has no keys, it returns cfg.
func (k *Keyring) Secure(cfg GossipConfig) GossipConfig {
	if k.ring.GetPrimaryKey() != nil {
		cfg.Key, cfg.ring = nil, &k.ring
	}
	return cfg
}

// Set replaces the keys with one or two valid ones. Calls must not overlap.
//
// With two keys, the one that is removed is always the last. That matters: memberlist removes any other by
// shifting a slice that its receivers read without a lock.
func (k *Keyring) Set(keys [][]byte) {
	must := func(err error) {
		if err != nil {
			panic(fmt.Sprint("gossip: a validated key is refused: ", err))
		}
	}
	must(k.ring.AddKey(keys[0]))
	must(k.ring.UseKey(keys[0]))
	for _, old := range slices.Backward(k.ring.GetKeys()) {
		if !slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, old) }) {
			must(k.ring.RemoveKey(old))
		}
	}
	for _, key := range keys[1:] {
		must(k.ring.AddKey(key))
	}
}
