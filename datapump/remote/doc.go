// Package remote connects a data pump to a sink that runs in another process, the writer.
//
// # Main types
//
//   - [Sink] is the client, on the pump's side. It implements datapump.Sink and forwards each
//     call to the writer.
//   - [Server] runs in the writer and serves one sink to the pumps of many members concurrently.
//   - [Greeting] is the handshake message that opens every connection. It identifies the
//     cluster, member and sink, so that a writer can reject the wrong client before anything is
//     written.
//
// # Guarantees
//
// The contract of datapump.Sink holds at both ends. Errors that a pump branches on keep their
// identity across the connection, and a batch is one transaction of the remote sink, however many
// frames it takes.
//
// If a connection breaks before the response arrives, the outcome is unknown, and the pump fences
// the sink to find out. No earlier request can take effect after that fence, because the server
// completes a member's handshake only after all requests of its previous connection have finished.
//
// On both sides, an entry or change is held in memory only as part of the request that carries it.
// No allocation is sized by a length that the peer declares.
//
// # Limitations
//
// Neither side stores anything: the sink tracks its own progress. The package does not encrypt
// connections itself. If the listener has authenticated the peer, the member name in the handshake
// must match its certificate. Otherwise the server trusts the handshake, so use it only on a
// trusted network.
package remote
