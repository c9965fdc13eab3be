// Events as whole sentences. The logs keep their short messages, which people's searches and alerts depend on.

/** By the message of a log line; each gets a function that returns an attribute of the line. */
const SENTENCES = new Map(Object.entries({
  leading: () => 'The member was elected leader of a raft group',
  leads: () => 'The member now serves the partitions of a raft group as their leader',
  'leading no more': () => 'The member no longer leads a raft group',
  'hands over': () => 'The member hands the leadership of a raft group to another member',
  'group founded': () => 'A raft group was founded',
  'has formed the cluster': () => 'The member has formed the cluster',
  'member is alive': (of) => `Member ${of('peer')} is reachable`,
  'member is suspect': (of) => `Member ${of('peer')} has not answered, and may have failed`,
  'member is dead': (of) => `Member ${of('peer')} is unreachable`,
  'member is left': (of) => `Member ${of('peer')} has shut down`,
  'not forming a cluster yet': () => 'The member does not form a cluster yet',
  'raft: failed to heartbeat to': () => 'The member could not send a heartbeat to a replica',
  'raft: failed to appendEntries to': () => 'The member could not send log entries to a replica',
  'raft: failed to contact': () => 'The member has not heard from a replica in time',
  'raft: failed to make requestVote RPC': () => 'The member could not ask a replica for its vote',
  'raft: no known peers, aborting election': () => 'The member holds no election yet, because it knows no other replica of a group',
  'snapshot skipped': () => 'A snapshot could not be read, and was skipped',
  'rebuilding a replica': () => 'The member rebuilds a replica',
  'settings loaded': () => 'The member has loaded its settings',
  'limit of open files': () => 'The member has divided its limit of open files',
  applied: () => 'A change in the apply file was made',
  'request failed': () => 'An HTTP request has failed',
  'connection ended': () => 'A Redis connection has ended with an error',
}));

/** Returns what an event says. That of an alarm is a sentence already. */
export function sentence({ says, detail = '', alarm }) {
  if (alarm) return says;
  const of = (key) => detail.match(`(?:^| )${key}=(\\S+)`)?.[1] ?? '?';
  const text = SENTENCES.get(says)?.(of) ?? says.replace(/^(datapump|remote): /, '').replace(/^raft: /, 'Raft reports: ');
  // A first word with a digit or a sign is a name.
  return text.replace(/^[a-z](?=[a-z]* )/, (first) => first.toUpperCase()).replace(/[^.?!…]$/, '$&.');
}
