package rpc

// Requests between members about the use of keys, from LevelEviction on.
const (
	CallUses uint8 = 93 // reports uses: for each, the space as a uvarint and the hash of the key in 8 bytes, little endian
	CallUse  uint8 = 94 // asks a replica's member what it knows of the use of one key
)
