// Package protocol is the server's side of RESP2, RESP3 and inline commands.
//
//   - [Reader] parses a client's bytes into batches of [Command] values, within [Limits]. What it
//     cannot parse is a [ProtocolError], with the text that Redis would send.
//   - [Writer] buffers replies, and encodes them for the protocol version that the client chose.
//
// Nothing is allocated from a length that the client declares. Parsing takes linear time, and gives
// the same commands and errors however the input is split into packets.
//
// The package knows no sockets, no commands and no grid: those are in package resp. That package has
// aliases of these types, so their exported fields and methods are released API.
package protocol
