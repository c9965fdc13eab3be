// Package fdlimit keeps client connections from using up the file descriptors of a process.
//
// The kernel always assigns the lowest free descriptor. A port that refuses every connection
// whose descriptor is among the highest [Reserve] numbers therefore leaves that many to the
// disk and to other members, whatever the other ports and the rest of the program have open.
// This needs no shared counter, and costs an accepted connection nothing afterwards.
//
// Some connections must use the reserve: those of members, those that have not said yet what
// they are, and those being refused. Each kind gets a fixed [Share] of it, enforced by a [Quota].
package fdlimit
