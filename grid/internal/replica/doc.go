// Package replica runs raft groups: it replicates a log of commands among the members that host a
// group, and applies the log to a state machine on each of them.
//
// It is the only package that imports hashicorp/raft. [Group] and [StateMachine] hide raft's types;
// the log stores, snapshot stores and transports below them implement raft's interfaces.
//
// # Main types
//
//   - [Group] is this member's replica of one raft group. Submit and Propose replicate and apply
//     commands, Confirm makes reads linearizable, and the leader changes the membership. A new
//     group is bootstrapped on one member (Found); further replicas join as learners and are then
//     promoted to voters.
//   - [Observer] notifies the group's owner of leadership changes.
//   - [StateMachine] is the replicated state machine, which the owner implements.
//   - [GroupStorage] holds a replica's log, vote and snapshots. [DiskStorage] uses the member's
//     [LogStorage], a single Pebble database for the logs, terms and votes of all its groups.
//     [MemoryStorage] uses a [Ring], for groups that need no durability beyond replication.
//   - [Transport] multiplexes all groups of a member over one listener, with one control connection
//     and one bulk connection to each peer.
//
// # Writes
//
// A command that returns without an error has been applied, and is stored by a quorum of the
// group's voters. With disk durability, that quorum has synced it to disk before the reply. Errors
// say what is known about the outcome: after [ErrNotLeader] or [ErrOverloaded] the command was not
// accepted, and after [ErrIndeterminate] it may or may not take effect.
//
// Concurrent commands are batched into one log entry (group commit). Commands from one caller are
// applied in the order of its Submit calls.
//
// # Reads
//
// Reads are made linearizable by a quorum check, like raft's ReadIndex, and do not depend on
// clocks. Get the term from [Group.Leading], read the leader's state, then pass the term to
// [Group.Confirm]. If Confirm succeeds, the read saw every command that was acknowledged before the
// read began.
//
// In a group of two or three voters, any voter can read its own state instead, after
// [Transport.ReadIndex] (follower reads).
//
// # Single-member fast path
//
// A group with one replica and an in-memory log does not need the log. Its owner may modify the
// state machine directly between [Group.Enter] and [Group.Leave], and replicas that join later
// receive those changes in a snapshot. With a log on disk, the owner may apply a command first and
// have it logged afterwards: see [Group.EnterLogging] and [Receipt].
//
// # Failover
//
// A leader whose process dies is replaced within milliseconds. A leader that is partitioned or
// paused is replaced after 0.8 heartbeat timeouts. In both cases, the voter with the longest log
// campaigns as soon as a quorum of voters reports the leader lost. Until then no voter
// campaigns early against the leader, so broken connections to a live leader and slow disks do not
// trigger elections.
//
// A replica is identified by its [ServerID], a member and an incarnation. A replica that has lost
// its state is rejected under its old id, and rejoins under the next incarnation like a new member.
//
// # Out of scope
//
// The package does not decide which members host a replica (grid/cluster does), does not retry
// commands (grid does, and grid/space deduplicates the retries by session), and does not interpret
// commands.
package replica
