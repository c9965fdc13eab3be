// Package cert authenticates the processes of a secured grid to each other. It covers certificates,
// their directory, join tokens, and the handshake on a member's port.
//
// A certificate names its holder in a URI, spacegrid://ROLE/CLUSTER/NAME. A [Keeper] holds the
// certificate of its process and renews it in one of three ways, depending on the files in its
// directory:
//
//	ca.crt, ca.key, gossip.key             a member signs its own, which is never written to disk
//	ca.crt, tls.crt, tls.key, gossip.key   an external CA issues it; the files are watched
//	ca.crt, tls.crt, tls.key, members      a writer that has joined asks a member to renew it
//
// Every connection begins with TLS 1.3, an [Opening] and its reply. The protocol of package wire
// follows. Authorization is the job of package access.
package cert
