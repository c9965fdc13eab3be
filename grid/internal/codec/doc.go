// Package codec is the binary form of the control state, of gossip and of what members ask
// each other. An [Encoder] appends; a [Decoder] reads within bounds and keeps its first error.
package codec
