// Package cert is how the processes of a closed grid know each other: certificates, the folder
// that holds them, join tokens, and the first words on a connection to a member's port.
//
// A certificate names its holder in a URI, spacegrid://ROLE/CLUSTER/NAME. A [Keeper] has that of
// its process and keeps it fresh, in one of three ways, by what is in its folder:
//
//	ca.crt, ca.key, gossip.key             a member signs its own, which never reaches the disk
//	ca.crt, tls.crt, tls.key, gossip.key   somebody else issues them; the files are watched
//	ca.crt, tls.crt, tls.key, members      a writer that has joined asks a member for the next
//
// Every connection begins with TLS 1.3, an [Opening] and its answer; the protocol of package
// wire follows. Who may do what once they are in is for package access.
package cert
