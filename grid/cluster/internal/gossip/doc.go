// Package gossip tells who seems to be alive, by hashicorp/memberlist. It is a hint and never
// decides: who belongs to a cluster is agreed on in package control.
//
// [Gossip] is one member's part in it, [Meta] what a member says of itself, [Peer] what is
// heard of another. [MemNet] is a network in memory for simulations.
package gossip
