/**
 * One bug for each invariant, with the test that must notice it. Add an entry only for a new invariant: each one
 * repeats a line of the sources, and has to follow when that line changes.
 */
export type Mutant = {
  readonly name: string;
  readonly file: string;
  /** The code to replace. It occurs exactly once in the file. */
  readonly search: string;
  readonly replace: string;
  /** The file of the test that notices the bug. */
  readonly test: string;
  /** Part of the name of that test. Empty for any test of the file. */
  readonly title: string;
};

export const MUTANTS: readonly Mutant[] = [
  // Election safety: a term has at most one leader.
  {
    name: 'two votes per term',
    file: 'machines/raft/election.ts',
    search: 'const isVoteAvailable = votedFor === event.from || (votedFor === null && leader === null);',
    replace: "const isVoteAvailable = votedFor !== '' && leader === null;",
    test: 'test/machines/models/models.test.ts',
    title: 'follows its reference on every path and on long random walks, which cover the whole chart',
  },
  // Leader completeness: a leader has every committed entry.
  {
    name: 'vote for a candidate whose log is behind',
    file: 'machines/raft/election.ts',
    search: 'return isVoteAvailable && isCandidateUpToDate(context, event);',
    replace: 'return isVoteAvailable;',
    test: 'test/machines/models/models.test.ts',
    title: 'follows its reference on every path and on long random walks, which cover the whole chart',
  },
  // State machine safety: all nodes apply the same entry at an index.
  {
    name: 'commit beyond the verified prefix',
    file: 'machines/raft/following.ts',
    search: 'const newCommitIndex = Math.max(commitIndex, Math.min(event.commitIndex, lastVerifiedIndex));',
    replace: 'const newCommitIndex = Math.max(commitIndex, Math.min(event.commitIndex, lastIndex(newLog)));',
    test: 'test/machines/models/models.test.ts',
    title: 'follows its reference on every path and on long random walks, which cover the whole chart',
  },
  // A committed entry is never overwritten.
  {
    name: 'entry of an old term committed by count',
    file: 'machines/raft/replication.ts',
    search: 'return majorityIndex > commitIndex && termAt(log, majorityIndex) === term;',
    replace: 'return majorityIndex > commitIndex && termAt(log, majorityIndex) <= term;',
    test: 'test/machines/models/models.test.ts',
    title: 'follows its reference on every path and on long random walks, which cover the whole chart',
  },
  // A vote survives a restart.
  {
    name: 'vote not persisted',
    file: 'machines/raft/raft.machine.ts',
    search: "actions: ['recordVote', 'persistHardState', 'grant', 'setElectionTimer'],",
    replace: "actions: ['recordVote', 'grant', 'setElectionTimer'],",
    test: 'test/machines/models/models.test.ts',
    title: 'follows its reference on every path and on long random walks, which cover the whole chart',
  },
  // An acknowledgement follows the write behind it.
  {
    name: 'sent before it is synced',
    file: 'src/core/runtime/persist-first.ts',
    search: 'if (this.isDurable(sync) && !this.#isReleasing)',
    replace: 'if (!this.#isReleasing)',
    test: 'test/core/runtime/outlet.property.test.ts',
    title: 'as soon as the writes that it depends on are durable',
  },
  // Reads are linearizable.
  {
    name: 'read without confirmation',
    file: 'machines/raft/reads.ts',
    search: 'countsForQuorum(commitIndex, follower) ? follower.ackedRound : 0;',
    replace: 'countsForQuorum(commitIndex, follower) ? follower.ackedRound + 1 : 0;',
    test: 'test/machines/models/models.test.ts',
    title: 'follows its reference on every path and on long random walks, which cover the whole chart',
  },
  // In last-writer-wins, a deletion wins a tie.
  {
    name: 'lww: a write wins a tie with a deletion',
    file: 'machines/register/lww-entry.ts',
    search: 'return a.deleted ? 1 : -1;',
    replace: 'return a.deleted ? -1 : 1;',
    test: 'test/machines/models/models.test.ts',
    title: 'follows its reference on every path and on long random walks, which cover the whole chart',
  },
  // In last-writer-wins, the later write wins, however close the two are.
  {
    name: 'lww: timestamps are compared in whole seconds',
    file: 'machines/register/lww-entry.ts',
    search: 'if (a.ts !== b.ts) return',
    replace: 'if (Math.floor(a.ts) !== Math.floor(b.ts)) return',
    test: 'test/machines/models/models.test.ts',
    title: 'follows its reference on every path and on long random walks, which cover the whole chart',
  },
  // A request is applied at most once.
  {
    name: 'a request that is in the log twice is applied twice',
    file: 'src/core/replica/raft/origins.ts',
    search: 'if (number < record.floor || record.appliedNumbers.has(number)) return false;',
    replace: 'if (number < record.floor) return false;',
    test: 'test/machines/register/register.property.test.ts',
    title: 'behave like a map, and apply each request once, however often it is in the log',
  },
  // A definite error means that nothing happened.
  {
    name: 'definite error for a forwarded write',
    file: 'machines/requests/request.machine.ts',
    search: "{ target: 'perhapsInLog', actions: ['recordForward', 'forward'] },",
    replace: "{ actions: ['recordForward', 'forward'] },",
    test: 'test/regressions/refused-copy-gives-a-definite-error.test.ts',
    title: 'a forwarded write never fails with a definite error, however often the leader changes',
  },
  // A session reads its own writes.
  {
    name: 'waiting read served one entry too early',
    file: 'machines/session/ryw-read.machine.ts',
    search: 'hasApplied: guard(({ appliedIndex, token }) => appliedIndex >= token),',
    replace: 'hasApplied: guard(({ appliedIndex, token }) => appliedIndex + 1 >= token),',
    test: 'test/machines/models/models.test.ts',
    title: 'follows its reference on every path and on long random walks, which cover the whole chart',
  },
  {
    name: 'tokens: a deletion has no event',
    file: 'src/core/replica/gossip/conflict-store-replica.ts',
    search: 'if (!this.#tracksEvents) this.#registers.put',
    replace: 'if (deleted || !this.#tracksEvents) this.#registers.put',
    test: 'test/server/guarantees/sessions.test.ts',
    title: 'shows a client its writes and deletions',
  },
  {
    name: 'tokens: large writes share a push',
    file: 'src/core/replica/gossip/gossip.ts',
    search: 'this.#writtenBytes += bytes;',
    replace: '',
    test: 'test/core/replica/gossip/session-tokens.test.ts',
    title: 'needs no sync',
  },
  {
    name: 'tokens: a write of a session has the plain wall clock',
    file: 'src/server/routes/conflict-routes.ts',
    search: 'isInSession: true',
    replace: 'isInSession: false',
    test: 'test/server/guarantees/sessions.test.ts',
    title: 'overwrites and deletes a value from a faster clock',
  },
  {
    name: 'tokens: a synced node ignores removed tombstones',
    file: 'src/core/replica/gossip/gossip.ts',
    search: 'return this.#deps.onSync(message);',
    replace: 'return;',
    test: 'test/core/replica/gossip/session-tokens.test.ts',
    title: 'a new disk learns of removed tombstones',
  },
  {
    name: 'signatures: any HMAC is valid',
    file: 'src/server/stores/conflict/signer.ts',
    search: "? 'valid' : 'wrong'",
    replace: "? 'valid' : 'valid'",
    test: 'test/server/regressions/invented-context-spoils-a-key.test.ts',
    title: 'an invented context is refused',
  },
  {
    name: 'tokens: a partition counts as a lost disk',
    file: 'src/core/replica/gossip/token-waits.ts',
    search: 'this.#missedAtMs.get(name)! < syncedAtMs',
    replace: 'true',
    test: 'test/core/replica/gossip/session-tokens.test.ts',
    title: 'is lost only after its removal',
  },
  // A node that has lost its log has no say.
  {
    name: 'members: a node without its log votes',
    file: 'machines/raft/recovery.ts',
    search: 'if (!isRecovering(context)) return true;',
    replace: 'return true;',
    test: 'test/regressions/restarted-without-its-log.test.ts',
    title: 'does not vote for a candidate that lacks committed entries',
  },
  // Quorums of successive memberships overlap.
  {
    name: 'members: joint quorum counted as simple, to commit',
    file: 'machines/raft/membership.ts',
    search:
      'return outgoing.length === 0 ? byVoters : Math.min(byVoters, reachedByMajority(outgoing.map(reached)));',
    replace: 'return byVoters;',
    test: 'test/machines/raft/paper/thesis-4-3-joint-consensus.test.ts',
    title: 'a majority of the new voters alone does not commit',
  },
  // Members change one at a time.
  {
    name: 'members: a second change before the first is complete',
    file: 'machines/raft/change-validation.ts',
    search: 'if (index > commitIndex) return refuseTemporarily(',
    replace: 'if (index < 0) return refuseTemporarily(',
    test: 'test/machines/raft/paper/thesis-4-1-safety.test.ts',
    title: 'one change at a time',
  },
  // A snapshot is the state at one index.
  {
    name: 'chunks of two snapshots mixed',
    file: 'machines/raft/snapshot-receiver.ts',
    search: 'return incoming.index === index && incoming.term === term &&',
    replace: 'return incoming.index > 0 && index > 0 && term > 0 &&',
    test: 'test/machines/raft/paper/7-snapshots.test.ts',
    title: '5: chunks of a later snapshot replace those of an earlier one, and never the reverse',
  },
  // A checkpoint holds only committed data.
  {
    name: 'sim by default: a checkpoint takes the latest membership, committed or not',
    file: 'machines/raft/checkpoints.ts',
    search: 'membership: membershipAt(memberships, index) }',
    replace: 'membership: membershipAt(memberships, Number.POSITIVE_INFINITY) }',
    test: 'test/tools/simulator/seeds.test.ts',
    title: 'under the faults of seeds',
  },
  // A follower can catch up under writes.
  {
    name: 'entries truncated that follow a snapshot which is being sent',
    file: 'machines/raft/checkpoints.ts',
    search: 'if (firstMissing >= findTailStart(',
    replace: 'if (firstMissing < findTailStart(',
    test: 'test/machines/raft/paper/7-snapshots.test.ts',
    title: 'keeps the log after the snapshot that is being sent, so that the follower can continue from it',
  },
  // A follower that discards its state endangers no committed entry.
  {
    name: 'discard: the node votes by its empty log',
    file: 'machines/raft/election.ts',
    search: 'if (!reachesDiscardPoint(context, event.lastTerm, event.lastIndex)) return false;',
    replace: '',
    test: 'test/machines/raft/discard.test.ts',
    title: 'votes as if it had the snapshot',
  },
  {
    name: 'discard: the node campaigns before it has its snapshot',
    file: 'machines/raft/election.ts',
    search: ' || isAwaitingSnapshot(context)) return false;',
    replace: ') return false;',
    test: 'test/machines/raft/discard.test.ts',
    title: 'starts no election',
  },
  {
    name: 'discard: the node counts as one that has lost its disk',
    file: 'src/core/storage/contents.ts',
    search: '      base: empty.base,\n',
    replace: '      recovering: true,\n      base: empty.base,\n',
    test: 'test/tools/simulator/discarded-state.test.ts',
    title: 'the remaining majority serves',
  },
  {
    name: 'snapshot: a node with a part of one joins a first election',
    file: 'machines/raft/recovery.ts',
    search: ' && context.snapshots.incoming === null',
    replace: '',
    test: 'test/machines/raft/discard.test.ts',
    title: 'out of a first election',
  },
  // A batch is on disk completely or not at all.
  {
    name: 'disk: records of an incomplete batch accepted',
    file: 'src/core/storage/recovery.ts',
    search: 'if (batchOf(key) > batch) torn.push(key);',
    replace: 'if (batchOf(key) > batch + 1) torn.push(key);',
    test: 'test/core/storage/crash-points.test.ts',
    title: 'leaves the state before the current batch or after it, and never any other',
  },
  // Corrupt data is never used.
  {
    name: 'disk: checksum of a record not compared',
    file: 'src/core/storage/records.ts',
    search: 'checksumOf(key, value) !== this.fingerprint(value)',
    replace: 'checksumOf(key, value) < 0',
    test: 'test/core/storage/corruption.test.ts',
    title: 'a flipped bit in any byte of any record',
  },
  {
    name: 'disk: checksum of a single value not compared',
    file: 'src/core/storage/string-reader.ts',
    search: 'crc32(bytes, fields[first + 2]) !== fields[first + 3]',
    replace: 'crc32(bytes) < 0',
    test: 'test/core/storage/checkpoints.test.ts',
    title: 'is reported if a bit of it flips',
  },
  {
    name: 'disk: a value read from another version of its block',
    file: 'src/core/storage/string-reader.ts',
    search: 'record.key !== findKey()',
    replace: 'false',
    test: 'test/core/storage/checkpoints.test.ts',
    title: 'is that of the checkpoint that is read',
  },
  // Pages and blocks are the same on all nodes, and keep every key and value.
  {
    name: 'keys: the pages of a new group also left in the previous one',
    file: 'src/core/replica/raft/registers/pages.ts',
    search: 'changedGroups.add(this.#groupStarts.nextLowerKey(start)!)',
    replace: 'void start',
    test: 'test/server/stores/raft/keys/key-layout.test.ts',
    title: 'each page is in one group of the index',
  },
  {
    name: 'keys: sparse blocks forgotten in a restart',
    file: 'src/core/replica/raft/registers/value-blocks.ts',
    search: 'if (isSparse(usage)) this.#sparseBlocks.push(block);',
    replace: '',
    test: 'test/server/stores/raft/keys/key-layout.test.ts',
    title: 'keeps every key and value',
  },
  {
    name: 'keys: sparse blocks never purged',
    file: 'src/core/replica/raft/registers/value-blocks.ts',
    search: 'const PURGE_FACTOR = 2;',
    replace: 'const PURGE_FACTOR = 0;',
    test: 'test/server/stores/raft/keys/key-layout.test.ts',
    title: 'take at most about twice',
  },
  {
    name: 'keys: the number of a removed block used again',
    file: 'src/core/replica/raft/registers/value-blocks.ts',
    search: 'if (block === this.#openBlock) this.#openNextBlock();',
    replace: '',
    test: 'test/server/stores/raft/keys/key-layout.test.ts',
    title: 'return their own values',
  },
  {
    name: 'keys: a replaced value never released',
    file: 'src/server/stores/raft/keys/history.ts',
    search: 'if (valueId !== undefined) block.replacedValues.push(valueId, valueSizeOf(replaced));',
    replace: '',
    test: 'test/server/stores/raft/keys/key-layout.test.ts',
    title: 'return their own values',
  },
  {
    name: 'keys: the first page merged in the wrong order',
    file: 'src/core/replica/raft/registers/pages.ts',
    search: 'lower === entry ? page + otherPage : otherPage + page',
    replace: 'otherPage + page',
    test: 'test/server/stores/raft/keys/key-layout.test.ts',
    title: 'pages stay a third full',
  },
  {
    name: 'keys: no merge after a shorter value',
    file: 'src/core/replica/raft/registers/pages.ts',
    search: 'page.length < reader.page.length',
    replace: 'false',
    test: 'test/server/stores/raft/keys/key-layout.test.ts',
    title: 'pages stay a third full',
  },
  {
    name: 'keys: the pages of a deletion left out of its budget',
    file: 'src/server/stores/raft/keys/deleted-bytes.ts',
    search: 'fitsDisk && memoryBytes <= availableBytes',
    replace: 'fitsDisk',
    test: 'test/server/regressions/scattered-keys-exhaust-the-heap.test.ts',
    title: 'a quarter of its limit',
  },
  // Free space is usable, and a reader keeps only the records that it can see.
  {
    name: 'disk: a large value stored in consecutive pages',
    file: 'src/core/storage/files/lmdb-fragments.ts',
    search: 'if (value.length < fragmentBytes) return [value];',
    replace: 'if (value.length !== fragmentBytes) return [value];',
    test: 'test/core/storage/files/lmdb-engine.test.ts',
    title: 'fill the holes',
  },
  {
    name: 'disk: a version released under its reader',
    file: 'src/core/storage/pinned-records.ts',
    search: 'batchOf(key) <= latestReadBatch',
    replace: 'batchOf(key) < latestReadBatch',
    test: 'test/core/storage/checkpoints.test.ts',
    title: 'keeps its own version',
  },
  {
    name: 'space: a stalled snapshot keeps its records',
    file: 'src/server/stores/raft/network-node.ts',
    search: 'this.#restartTransfers(disk);',
    replace: 'void disk;',
    test: 'test/server/full-disk.test.ts',
    title: 'a stalled snapshot',
  },
  {
    name: 'space: every attempt at a snapshot has the same limit',
    file: 'src/server/stores/raft/network-node.ts',
    search: 'this.#transferRestarts += 1;',
    replace: '',
    test: 'test/server/full-disk.test.ts',
    title: 'a stalled snapshot',
  },
  {
    name: 'space: released records wait for the next entry',
    file: 'src/server/stores/raft/compaction.ts',
    search: 'if (isComplete) this',
    replace: 'this',
    test: 'test/server/full-disk.test.ts',
    title: 'a stalled snapshot',
  },
  {
    name: 'space: the pages of leases left out of the budget of a deletion',
    file: 'src/server/stores/raft/keys/key-store.ts',
    search: 'fits(key, measureLeasePage(key, lease))',
    replace: 'fits(key)',
    test: 'test/server/regressions/scattered-keys-exhaust-the-heap.test.ts',
    title: 'the pages of their leases',
  },
  // A follower that has lost entries counts for no majority until it has them again.
  {
    name: 'a quorum kept through a recovering follower',
    file: 'machines/raft/replication.ts',
    search: 'followerProgress.active && countsForQuorum(commitIndex, followerProgress)',
    replace: 'followerProgress.active',
    test: 'test/machines/raft/recovery.property.test.ts',
    title: '',
  },
  {
    name: 'a round of reads confirmed by a recovering follower',
    file: 'machines/raft/reads.ts',
    search: 'countsForQuorum(commitIndex, follower) ? follower.ackedRound : 0',
    replace: 'follower.ackedRound',
    test: 'test/machines/raft/recovery.property.test.ts',
    title: '',
  },
  {
    name: 'a recovering follower counted before its fence is committed',
    file: 'machines/raft/recovery.ts',
    search: 'commitIndex >= recovery.since && match >= recovery.since',
    replace: 'match >= recovery.since',
    test: 'test/machines/raft/recovery.property.test.ts',
    title: '',
  },
  {
    name: 'a recovering follower counted before it has its fence',
    file: 'machines/raft/recovery.ts',
    search: 'commitIndex >= recovery.since && match >= recovery.since',
    replace: 'commitIndex >= recovery.since',
    test: 'test/machines/raft/recovery.property.test.ts',
    title: '',
  },
  {
    name: 'a recovering follower readmitted at once',
    file: 'machines/raft/recovery.ts',
    search: 'countsForQuorum(commitIndex, progress) ? { readmits: incarnation } : null',
    replace: '{ readmits: incarnation }',
    test: 'test/machines/raft/recovery.property.test.ts',
    title: '',
  },
  // A failed sync acknowledges nothing.
  {
    name: 'disk: a failed sync treated as successful',
    file: 'src/core/storage/durable-disk.ts',
    search: 'else this.#fail(failure);',
    replace: 'else this.#markDurable(draft, superblock);',
    test: 'test/core/storage/failures.test.ts',
    title: 'is reported to all waiting callbacks in order, and to all later ones, and no write is repeated',
  },
  // A synced batch survives a crash.
  {
    name: 'sim by default: a journal is cleared while its batches are moved',
    file: 'src/core/storage/journaled-engine.ts',
    search:
      'const onFlushed = () => {\n      this.#flushingLayerBytes = 0;\n      this.#flushingLayer = null;\n      this.#prepareStandby(fullPath);',
    replace:
      'this.#files.clear(fullPath, () => {});\n const onFlushed = () => {\n this.#flushingLayer = null;\n this.#standbyPath = fullPath;',
    test: 'test/tools/simulator/journaled-drive.test.ts',
    title: 'keeps every acknowledged write',
  },
  // A restore is all or nothing.
  {
    name: 'an aborted restore leaves its later items',
    file: 'src/server/stores/raft/state/backup.ts',
    search: 'if (page.length === MAX_ITEMS_PER_ABORT) return page.at(-1)?.[0] ?? null;',
    replace: '',
    test: 'test/server/stores/raft/backup.test.ts',
    title: 'a restore whose client has disconnected leaves an empty cluster',
  },
  // No index is issued twice.
  {
    name: 'indexes of the old cluster are used again after a restore',
    file: 'src/server/stores/raft/state/backup.ts',
    search: 'offset: floor - logIndex',
    replace: 'offset: 0',
    test: 'test/server/cli/backup.test.ts',
    title: 'a restored cluster reuses no index of the old cluster',
  },
  // A stream resumes without a gap.
  {
    name: 'a subscriber of an actor misses a state when it reconnects',
    file: 'src/server/http/change-streams.ts',
    search: 'if (!this.#isBehind) this.#catchUp();',
    replace: '',
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'orders survive kills and partitions, and subscribers see every state',
  },
  // A deleted key stays deleted.
  {
    name: 'tombstone removed with the consent of only one peer',
    file: 'machines/gossip/tombstone.machine.ts',
    search: 'return all.every((name) => names.includes(name));',
    replace: 'return all.length === 0 || all.some((name) => names.includes(name));',
    test: 'test/core/replica/gossip/tombstones.property.test.ts',
    title: 'never resurrect deleted values, and are eventually removed',
  },
  // The conflict store acknowledges only durable writes.
  {
    name: 'conflict store: acknowledged before the write is durable',
    file: 'src/core/replica/gossip/conflict-store-replica.ts',
    search: 'this.#send({ responses });',
    replace: 'emit(this.responses, responses);',
    test: 'test/core/replica/gossip/durable-store.property.test.ts',
    title: 'loses no acknowledged write, whichever nodes crash, and uses no event twice:',
  },
  // A ready node has the data of its cluster.
  {
    name: 'conflict store: an empty node is ready at once',
    file: 'src/core/replica/gossip/conflict-store-replica.ts',
    search: "if (this.#catchUpState === 'done') return",
    replace: 'if (members.length > 0) return',
    test: 'test/tools/simulator/stores/conflict-store-run.test.ts',
    title: 'keeps its guarantees under operator actions',
  },
  // No event of a version vector is issued twice.
  {
    name: 'conflict store: a node keeps the incarnation of its directory',
    file: 'src/core/replica/gossip/conflict-store-replica.ts',
    search: 'const { incarnationId, restored, isServed } = options.store;',
    replace:
      'const { restored, isServed } = options.store, { life } = restoreCounters(restored ?? null, options.store.incarnationId, options.incarnation), incarnationId = life ?? options.store.incarnationId; this.#hasWritten = life !== null;',
    test: 'test/tools/simulator/stores/conflict-store-run.test.ts',
    title: 'keeps its guarantees under operator actions',
  },
  // A deleted value stays deleted.
  {
    name: 'conflict store: an old copy brings deleted keys back',
    file: 'src/core/replica/gossip/conflict-store-replica.ts',
    search: 'this.#deletedWrites.filter(received, from)',
    replace: 'received',
    test: 'test/core/replica/gossip/maintenance.test.ts',
    title: 'resurrects no deleted key',
  },
  // A write replaces only the versions that its context covers.
  {
    name: 'a write over HTTP replaces the siblings that have arrived since its read',
    file: 'src/server/routes/conflict-routes.ts',
    search: "if (typeof vector !== 'string') return vector;",
    replace:
      "if (typeof vector !== 'string') return node.versions(key).map(({ actor, count }) => [actor, count]);",
    test: 'test/server/routes/conflict-store.test.ts',
    title: 'deletes only the writes that the context covers',
  },
  // A write replaces only the versions that its context covers.
  {
    name: 'gossip: a wildcard covers an event that only a context has named',
    file: 'machines/register/versions.ts',
    search: 'slot.version !== null || hasMerged(eventOf(slot))',
    replace: 'true',
    test: 'test/machines/register/versions.exhaustive.test.ts',
    title: 'knows a sibling only from a context',
  },
  // Damage never becomes a response.
  {
    name: 'gossip: an outdated record is used',
    file: 'src/core/replica/gossip/item-journal.ts',
    search: ' || hash[0] !== high || hash[1] !== low',
    replace: '',
    test: 'test/core/replica/gossip/stored-values.test.ts',
    title: 'a node stops without a result',
  },
  // A node reads its own latest writes from its disk.
  {
    name: 'gossip: a read misses the batch that is being committed',
    file: 'src/core/storage/durable-disk.ts',
    search: 'this.#committingDraft?.findItem(versions) ??',
    replace: '',
    test: 'test/core/storage/durable-disk.model.test.ts',
    title: 'recovers from any crash to the state before or after the current batch',
  },
  // A node clock includes only what the node has merged.
  {
    name: 'gossip: a full node completes a sync without the declined items',
    file: 'src/core/replica/gossip/gossip.ts',
    search: 'peer.sync = null;\n      peer.wasDeclined = true;',
    replace: 'peer.wasDeclined = true;',
    test: 'test/core/replica/gossip/maintenance.test.ts',
    title: 'gets the declined ones later',
  },
  // A refill outlasts its source.
  {
    name: 'gossip: an empty node waits for a lost source',
    file: 'src/core/replica/gossip/gossip.ts',
    search: ' && source.timedOut === null',
    replace: '',
    test: 'test/core/replica/gossip/maintenance.test.ts',
    title: 'at whichever step of the copy',
  },
  // A confirmed copy is on a disk of its own.
  {
    name: 'gossip: a repeated receipt counts as another copy',
    file: 'src/core/replica/gossip/receipts.ts',
    search: 'peers.add(peer).size',
    replace: 'peers.add(peer + peers.size).size',
    test: 'test/core/replica/gossip/receipts.test.ts',
    title: 'only when enough disks have it',
  },
  // Nothing uncommitted is visible.
  {
    name: 'an event for an actor is acknowledged before its commit',
    file: 'src/server/actors/owner/owner.ts',
    search: 'this.#unsentWrites = [];',
    replace:
      'this.#unsentWrites = []; for (const { completed: { job }, change } of pending) if (job.request?.storedResult === null && change.row) job.request.reply(outcomeOf(change), 1e9);',
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'survives deploys, rollbacks and changes of leader',
  },
  // A step commits only in the term that computed it.
  {
    name: "a deposed owner's batch is committed in its next term",
    file: 'src/server/stores/raft/raft-actors.ts',
    search: 'this.#submit(ownership, this.#early.splice(0));',
    replace:
      'const unappended = ((this as any).old?.unappended ?? []).map((entry: Entry) => ({ ...entry, term })); (this as any).old = Object.assign(this.#ownership, { unappended, callbacks: unappended.map(() => () => {}) }); this.#submit(this.#ownership, this.#early.splice(0));',
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'survives deploys, rollbacks and changes of leader',
  },
  // An invocation starts after its step is committed.
  {
    name: 'an invocation starts before its commit',
    file: 'src/server/actors/owner/owner.ts',
    search: 'actor.writes += 1;',
    replace: 'actor.writes += 1; this.#invocations.follow(actor.name, result.row, result, null);',
    test: 'test/server/actors/owner/owner.test.ts',
    title: 'exposes nothing before the commit',
  },
  // An event is applied once.
  {
    name: 'an event for an actor is applied again when it is repeated',
    file: 'src/server/actors/owner/queue.ts',
    search: 'if (request !== undefined) request.storedResult ??= storedResult;',
    replace: '',
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'survives deploys, rollbacks and changes of leader',
  },
  // An acknowledged event is never dropped.
  {
    name: 'an event that the code does not know is dropped',
    file: 'src/server/actors/owner/outbox.ts',
    search: 'null : { kept: [message.id] };',
    replace: 'null : { taken: [message.id] };',
    test: 'test/server/actors/owner/outbox.test.ts',
    title: 'no event vanishes or arrives twice',
  },
  // Events and timers keep their order.
  {
    name: 'a timer overtakes stored events',
    file: 'src/server/actors/owner/outbox.ts',
    search: 'if (mailbox === undefined || !hasUndelivered(mailbox)) return false;',
    replace: 'if (mailbox === undefined || dueMs > 0) return false;',
    test: 'test/server/regressions/timer-overtakes-an-earlier-event.test.ts',
    title: 'keep the order of stock XState',
  },
  {
    name: 'a timer overtakes events that are loaded late',
    file: 'src/server/actors/owner/queue.ts',
    search: 'Math.min(nowMs, cause.message.sentMs)',
    replace: 'nowMs',
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'timers keep their order',
  },
  {
    name: 'the date of a fast leader delays the events behind it',
    file: 'src/server/stores/raft/state/outbox-tables.ts',
    search: 'if (sentMs >= latestMs) return',
    replace: 'if (latestMs >= 0) return',
    test: 'test/server/regressions/fast-clock-lets-a-timer-overtake.test.ts',
    title: 'a leader with a fast clock',
  },
  {
    name: 'a request waits for the other receivers of a broadcast',
    file: 'src/server/actors/owner/step-scheduler.ts',
    search: 'timer.dueMs, waiting)',
    replace: "timer.dueMs, ['due'])",
    test: 'test/server/regressions/burst-stops-other-actors.test.ts',
    title: 'the rest of a broadcast',
  },
  // A timer survives a restart.
  {
    name: 'a restart loses the timers of actors in the checkpoint',
    file: 'src/core/replica/raft/state-items.ts',
    search: 'checkpoint?.reader.scan(prefix, from)',
    replace: "(prefix === 'timers/' ? null : checkpoint?.reader.scan(prefix, from))",
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'orders survive kills and partitions, and subscribers see every state',
  },
  // Every step behaves as if it started from stored data.
  {
    name: 'a load forgets the order in which states were entered',
    file: 'src/server/actors/model/xstate.ts',
    search: 'if (order === undefined) return {};',
    replace: 'return {};',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'supported XState',
  },
  // Code never rewrites what it cannot read.
  {
    name: 'old code stores a finished child without its version',
    file: 'src/server/actors/step/save.ts',
    search: '...unread,',
    replace: '',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // A parent never reads the data of another version.
  {
    name: 'old code reads a finished child of a later version',
    file: 'src/server/actors/step/restore.ts',
    search: 'this.#hasOtherVersion(record, logic)',
    replace: 'false',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // A save drops no part of a child.
  {
    name: 'a finished child loses its children',
    file: 'src/server/actors/step/save.ts',
    search: 'const slots = xstate.childrenOf(actor);',
    replace: 'const slots = xstate.isRunning(actor) ? xstate.childrenOf(actor) : {};',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // A parent learns that its child has ended.
  {
    name: 'a migration ends a child silently',
    file: 'src/server/actors/step/restore.ts',
    search: 'checkCompletion(actor, resolved, entered);',
    replace: 'void 0;',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // An event is what it was when it was sent.
  {
    name: 'a sender changes an event that waits',
    file: 'src/server/actors/model/capture.ts',
    search: 'if (copies.size === 0) return this.#value;',
    replace: 'return this.#value;',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // Only live work sends events.
  {
    name: 'an abandoned attempt still sends',
    file: 'src/server/actors/executor/attempts.ts',
    search: 'attempt.outcome !== undefined && !attempt.isFinal',
    replace: 'false',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // A callback gets the events that this owner has committed.
  {
    name: 'a step outruns the restart of a callback',
    file: 'src/server/actors/executor/attempts.ts',
    search: 'this.#deliverLastEvents(name, actor, key);',
    replace: '',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // A suspension loses no event.
  {
    name: 'the event that suspends an actor is dropped',
    file: 'src/server/actors/executor/runner.ts',
    search: 'pending?.isKept',
    replace: 'pending && false',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // A copy never talks to its original.
  {
    name: 'an export names its root by its address',
    file: 'src/server/actors/step/export.ts',
    search: 'if (name !== live.name)',
    replace: 'if (name !== live.name || child === undefined)',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // An import restores every value.
  {
    name: 'an import keeps only what JSON can hold',
    file: 'src/server/actors/step/import.ts',
    search: 'this.#restoreValues(root, body);',
    replace: '',
    test: 'test/server/actors/step/differential.property.test.ts',
    title: 'newest supported XState',
  },
  // Running work is matched to new code by meaning.
  {
    name: 'deploy: running work is matched by its id',
    file: 'src/server/actors/step/restore.ts',
    search: 'this.details.code === live.types.fingerprint',
    replace: 'true',
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'survives deploys, rollbacks and changes of leader',
  },
  // An actor is blamed only on evidence against it.
  {
    name: 'executor: suspected steps run together, and share the blame',
    file: 'src/server/actors/owner/attempts.ts',
    search: 'if (countedStep.attempts === 0 || this.#suspects.size === 1) this.#beginAttempt(countedStep);',
    replace: 'this.#beginAttempt(countedStep);',
    test: 'test/server/actors/executor/executor.test.ts',
    title: 'five attempts',
  },
  // Only the owner of a partition commits to it.
  {
    name: 'PostgreSQL commits without the fence',
    file: 'src/server/stores/postgres/migrations/functions.sql',
    search: 'where p.session = own) then return false; end if;',
    replace: 'where p.session = own) then null; end if;',
    test: 'test/server/stores/postgres/store.test.ts',
    title: 'is fenced',
  },
  // A long state is rebuilt from texts that other rows hold.
  {
    name: 'PostgreSQL deletes the base of a long view that only the actor needs',
    file: 'src/server/stores/postgres/migrations/functions.sql',
    search: '(select view_base from actor_rows where name = actor),',
    replace: '',
    test: 'test/server/stores/postgres/long-texts.test.ts',
    title: 'keep their base',
  },
  {
    name: "a child's data keeps its delta from an earlier context",
    file: 'src/server/actors/model/child-data.ts',
    search: ' && base === readParentText(child.parent, before!)',
    replace: '',
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'long contexts',
  },
  {
    name: "a suspension keeps the deltas of children from the actor's earlier view",
    file: 'src/server/actors/model/record.ts',
    search: 'details: rebaseDetails(row, view), ',
    replace: '',
    test: 'test/server/regressions/each-turn-writes-the-whole-conversation.test.ts',
    title: 'a call of a suspended actor',
  },
  {
    name: 'a new shared object shifts the labels of the others',
    file: 'src/server/actors/model/value-writer.ts',
    search: 'const label = previousLabels?.get(object);',
    replace: 'const label = undefined as number | undefined;',
    test: 'test/server/actors/model/tagged-json.property.test.ts',
    title: 'changes the labels',
  },
  {
    name: 'a shared object is copied if its first place is plain JSON',
    file: 'src/server/actors/model/value-graph.ts',
    search: 'this.#requireTags(value);\n      this.#requireTags(holder);',
    replace: 'this.#requireTags(holder);',
    test: 'test/server/actors/model/tagged-json.property.test.ts',
    title: 'any graph of values',
  },
  // A read on PostgreSQL needs a lease.
  {
    name: 'worker reads without a lease',
    file: 'src/server/stores/postgres/worker.ts',
    search: 'return this.#reader?.leaseHolds === true;',
    replace: 'return this.#reader !== null;',
    test: 'test/server/stores/postgres/promotion.test.ts',
    title: 'after a pause',
  },
  // A client sees only the actors that it may read.
  {
    name: 'stream replays a deleted actor to the reader of its successor',
    file: 'src/server/http/disclosure.ts',
    search: 'if (unseen !== null && index < unseen.first) return null;',
    replace: '',
    test: 'test/server/http/disclosure.test.ts',
    title: 'on every route of the OpenAPI document',
  },
  // A linearizable read reflects every acknowledged write, through each interface.
  {
    name: 'every gRPC read is served locally',
    file: 'src/server/etcd/member.ts',
    search: 'this.awaitReadable(isSerializable);\n    return',
    replace: 'this.awaitReadable(true);\n    return',
    test: 'test/server/guarantees/all-interfaces.test.ts',
    title: 'a node without a majority',
  },
  {
    name: 'a transaction without a session token is served locally',
    file: 'src/server/routes/transaction-routes.ts',
    search: "'Actorum-Index')",
    replace: "'Actorum-Index') ?? 0",
    test: 'test/server/guarantees/all-interfaces.test.ts',
    title: 'a node without a majority',
  },
  // A lease lasts for a TTL after each acknowledged renewal.
  {
    name: 'a keep-alive only reads its lease',
    file: 'src/server/etcd/methods.ts',
    search: 'member.renew(String(id))',
    replace: "member.request({ type: 'read_lease', id: String(id) }).then(({ outcome }) => outcome.ttlMs)",
    test: 'test/server/guarantees/all-interfaces.test.ts',
    title: 'a renewed lease outlives its TTL',
  },
  // A lease deletes only its own keys.
  {
    name: 'a lease lists the keys of later leases',
    file: 'src/server/stores/raft/keys/lease-table.ts',
    search: 'to: rangeOfPrefix(prefix).to',
    replace: 'to: rangeOfPrefix(KIND.key).to',
    test: 'test/server/guarantees/one-interface.test.ts',
    title: 'distinguishes leases whose ids have the same prefix',
  },
  // The store remembers a write for as long as its client retries it.
  {
    name: 'later writes push a delayed one out of its series',
    file: 'src/client/write-series.ts',
    search: 'return this.#next - this.#floor >= MAX_SPAN;',
    replace: 'return false;',
    test: 'test/server/regressions/delayed-write-is-overtaken.test.ts',
    title: '',
  },
  {
    name: 'a write is repeated after a sleep in which the store has forgotten it',
    file: 'src/client/pool.ts',
    search: 'if (wallClockMs() > expiresAtMs) throw new Error(EXPIRED_WRITE);',
    replace: '',
    test: 'test/client/connect.test.ts',
    title: 'when the computer sleeps',
  },
  {
    name: "a proxy's response to a batch counts as a certain refusal",
    file: 'src/client/batches.ts',
    search: 'if (refusal(batch, result).applied === false) {',
    replace: 'if (true) {',
    test: 'test/client/connect.test.ts',
    title: 'a batch that a proxy gives up',
  },
  // Under load, a cluster recovers, isolates its callers, and completes finite programs.
  {
    name: 'the waiting calls of a key start in rounds',
    file: 'src/client/window.ts',
    search: '      this.#drain(gate);\n',
    replace: 'if (gate !== this.target || gate.passed === 0) this.#drain(gate);\n',
    test: 'test/client/window.test.ts',
    title: 'gives a freed place of a key to its next call',
  },
  {
    name: 'an abandoned call keeps its place for a fixed time',
    file: 'src/client/lifetime.ts',
    search: 'void this.#abandoned.then(() => ticket.end());',
    replace: 'after(2000, () => ticket.end());',
    test: 'test/server/testing/simulator/load.test.ts',
    title: 'popular page',
  },
  {
    name: 'all callers wait in one queue',
    file: 'src/server/http/deadlines.ts',
    search: 'request[CLIENT] = client;',
    replace: '',
    test: 'test/server/testing/simulator/load.test.ts',
    title: 'serves webhooks beside an import',
  },
  {
    name: 'a call that is refused for overload is retried without a backoff',
    file: 'src/client/perform.ts',
    search: 'await lifetime.wait(waitMs);',
    replace: '',
    test: 'test/server/testing/simulator/load.test.ts',
    title: 'serves webhooks beside an import',
  },
  {
    name: 'a caller waits after a slow step, although the executor is mostly idle',
    file: 'src/server/actors/owner/step-scheduler.ts',
    search: 'this.#deps.queue.noteBatch(reports);',
    replace: '',
    test: 'test/server/testing/simulator/load.test.ts',
    title: 'arrive without a gap',
  },
  {
    name: 'a new leader drops the events that have waited at it',
    file: 'src/server/stores/raft/raft-actors.ts',
    search: "snapshot.matches('leader')",
    replace: 'false',
    test: 'test/server/testing/simulator/load.test.ts',
    title: 'while it becomes the leader',
  },
  // A lock has one holder at a time.
  {
    name: 'a waiter takes the lock when its predecessor gives up',
    file: 'src/client/lock.ts',
    search: 'await queue.awaitDeparture(',
    replace: 'return queue.awaitDeparture(',
    test: 'test/server/guarantees/all-interfaces.test.ts',
    title: 'the third client keeps waiting',
  },
  {
    name: 'a cancelled waiter releases the lock that its retry holds',
    file: 'src/server/etcd/locks.ts',
    search: "compare(own.key, 'written', own.written)",
    replace: "compare(own.key, 'created', own.created)",
    test: 'test/server/guarantees/one-interface.test.ts',
    title: 'a retry has won',
  },
  {
    name: 'an expired waiter gets the lock',
    file: 'src/server/etcd/locks.ts',
    search: '(await runIf(member, isQueued)).succeeded && ',
    replace: '',
    test: 'test/server/guarantees/one-interface.test.ts',
    title: 'a waiter whose lease ends',
  },
  // A transaction takes the branch that its comparisons choose.
  {
    name: 'a missing key has a value to compare',
    file: 'src/server/stores/raft/keys/transaction.ts',
    search: '!needsValues && ',
    replace: '',
    test: 'test/server/guarantees/all-interfaces.test.ts',
    title: 'fails every comparison of its value',
  },
  // A read sees the earlier writes of its transaction.
  {
    name: 'a count omits the writes of its transaction',
    file: 'src/server/stores/raft/keys/transaction.ts',
    search: 'if (revision !== undefined) return count;',
    replace: 'if (revision === undefined) return count;',
    test: 'test/server/routes/transactions.test.ts',
    title: 'count their own writes',
  },
  // A stream never resumes in the middle of a revision.
  {
    name: 'each part of a large revision ends with an id',
    file: 'src/server/http/key-streams.ts',
    search: 'next === undefined ? continues : next.revision === revision',
    replace: 'next?.revision === revision',
    test: 'test/server/routes/transactions.test.ts',
    title: 'a watch of a large deletion',
  },
  // The pages of a list show each key once.
  {
    name: 'a page repeats the key that equals the prefix',
    file: 'src/server/routes/key-routes.ts',
    search: 'after < prefix ? prefix',
    replace: 'after <= prefix ? prefix',
    test: 'test/server/routes/keys.test.ts',
    title: 'a key that equals the prefix',
  },
  // A lease that is not renewed ends.
  {
    name: 'a leader forgets a lease that it has renewed in memory',
    file: 'src/server/stores/raft/keys/due-leases.ts',
    search: '      else this.#queue.add(dueMs, lease);\n',
    replace: '',
    test: 'test/server/stores/raft/lease-timer.test.ts',
    title: 'a lease that is kept alive',
  },
  // A lease never ends early.
  {
    name: 'a term does not record the latest time that it has logged',
    file: 'src/server/stores/raft/keys/lease-items.ts',
    search: '  if (leaseCount > 0) storeTerm(items, term, leaseCount, nowMs);\n',
    replace: '',
    test: 'test/server/stores/raft/lease-timer.test.ts',
    title: 'renewals in memory count once',
  },
  // Only its owner can use a lease.
  {
    name: 'a client without a name can use any lease',
    file: 'src/server/routes/lease-routes.ts',
    search: 'owner !== undefined && owner !== user',
    replace: 'owner !== undefined && user !== undefined && owner !== user',
    test: 'test/server/http/tenants.test.ts',
    title: 'allows without a name',
  },
  // A mistake in the result of the hook grants nothing.
  {
    name: 'a misspelled limit beside a user grants full access',
    file: 'src/server/http/authorization.ts',
    search: ' && Object.keys(limited).length === 0',
    replace: '',
    test: 'test/server/http/authorization.test.ts',
    title: 'names a user and misspells a limit',
  },
  // The host check follows the current certificate.
  {
    name: 'the host check keeps the names of the first certificate',
    file: 'src/server/http/access.ts',
    search: '  x509 = parseCertificate();',
    replace: '',
    test: 'test/server/credential-files.test.ts',
    title: 'the host name of its renewed certificate',
  },
  // Results that share a save have the same effects as results that do not.
  {
    name: 'a shared save holds back events for callbacks',
    file: 'src/server/actors/executor/shared-save.ts',
    search: ' + live.forCallbacks.length',
    replace: '',
    test: 'test/server/regressions/shared-save-differs-from-single-saves.test.ts',
    title: 'delivers an event to a callback',
  },
  // A machine without a bug is never suspended.
  {
    name: 'an outage counts as a crash of each running invocation',
    file: 'src/server/actors/owner/invocations.ts',
    search: 'isInherited && !executor.mayHaveEndedOwner',
    replace: 'false',
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'no callback is suspended',
  },
  // A retry waits for the delay that its error has named.
  {
    name: 'a named delay gets jitter',
    file: 'src/server/actors/owner/invocations.ts',
    search: 'namedDelayMs ?? jitter *',
    replace: 'jitter * (namedDelayMs ?? 0) || jitter *',
    test: 'test/server/testing/simulator/source-options.test.ts',
    title: '',
  },
  {
    name: 'a failover shortens a named delay',
    file: 'src/server/actors/owner/invocations.ts',
    search: 'source.namesDelays ? Infinity :',
    replace: 'false ? Infinity :',
    test: 'test/server/testing/simulator/source-options.test.ts',
    title: '',
  },
  // A concurrency key stays within its limit.
  {
    name: 'a key that waits exceeds its limit',
    file: 'src/server/actors/owner/slots.ts',
    search: 'waiting.size === 0 || !isBelowLimit(source, keyQueue)',
    replace: 'waiting.size === 0',
    test: 'test/server/testing/simulator/source-options.test.ts',
    title: '',
  },
  // Creation and event are one commit.
  {
    name: 'an actor is created without its event',
    file: 'src/server/actors/step/step.ts',
    search: 'if (!isCreation(cause)) {',
    replace: "if (!isCreation(cause) && (stored !== null || !('input' in cause))) {",
    test: 'test/server/testing/simulator/source-options.test.ts',
    title: '',
  },
  // All open work runs again soon after the last fault.
  {
    name: 'callbacks do not start again in a new executor',
    file: 'src/server/actors/owner/invocations.ts',
    search: 'open.actor.name === culprit?.actor && culprit.id === 0',
    replace: '!open.source.isPromise',
    test: 'test/server/testing/simulator/actor-run.test.ts',
    title: 'no callback is suspended',
  },
  // No reduction of the model checker changes a verdict.
  {
    name: 'reduction: a send is silent',
    file: 'src/tools/model-check/protocol/search.ts',
    search: 'duplicable.every((message)',
    replace: 'duplicable.slice(1).every((message)',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: subsumption ignores messages',
    file: 'src/tools/model-check/protocol/search.ts',
    search: 'isSubset(small.inbox, large.inbox) && ',
    replace: '',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: subsumption ignores local states',
    file: 'src/tools/model-check/protocol/search.ts',
    search: ' && isSubset(small.locals, large.locals)',
    replace: '',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: an eager move loses local states',
    file: 'src/tools/model-check/protocol/search.ts',
    search: 'isSubset(leaf.locals, this.#follow(leaf, move)!.locals)',
    replace: 'true',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: a field that is read late is ignored',
    file: 'src/tools/model-check/protocol/safety.ts',
    search: 'this.#classifiedReads !== this.view.readCount',
    replace: 'false',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: a timer overtakes an older one',
    file: 'src/tools/model-check/protocol/zone.ts',
    search: 'other < fired ? 1 : 0',
    replace: '0',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: an ordered link reorders',
    file: 'src/tools/model-check/protocol/model.ts',
    search: 'index !== position && !isOvertaken(one, index)',
    replace: 'index !== position',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: fault-free runs ignore the queues',
    file: 'src/tools/model-check/protocol/fault-free-run.ts',
    search: '[state.id, isDown, messages,',
    replace: '[state.id, isDown,',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  // A protocol's node sends only what is durable, and a call takes only its own reply.
  {
    name: 'a failed chart sends messages whose fields were never stored',
    file: 'src/core/maelstrom/protocol/replica.ts',
    search: 'if (this.#isDurable) this.#outbox = [];',
    replace: '',
    test: 'test/core/maelstrom/protocol/restarts.property.test.ts',
    title: '',
  },
  {
    name: 'a restarted node reuses the ids of its calls',
    file: 'src/core/maelstrom/protocol/replica.ts',
    search: "lastCallId: Math.floor(readSource('crypto') * 1e12) * 1000,",
    replace: 'lastCallId: 0,',
    test: 'test/core/maelstrom/protocol/restarts.property.test.ts',
    title: '',
  },
  // Every due timer of an actor fires.
  {
    name: "a timer that is reported during its actor's job is lost",
    file: 'src/server/actors/owner/timers.ts',
    search: 'if (this.#due.has(name)) this.#waiting.add(name, flowOf(name));',
    replace: '',
    test: 'test/server/actors/owner/timers.property.test.ts',
    title: 'every due timer gets a job',
  },
  {
    name: 'reduction: a state outside within is closed',
    file: 'src/tools/model-check/protocol/search.ts',
    search: 'this.#applyMove(leaf, move, false)',
    replace: 'this.#applyMove(leaf, move, true)',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: time passes while a message is in flight',
    file: 'src/tools/model-check/protocol/model.ts',
    search: 'if (!local.isDown && local.queue.some(mustArrive)) return null;',
    replace: '',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: losses are not counted',
    file: 'src/tools/model-check/protocol/model.ts',
    search: 'shared.lossesLeft - effect.losses',
    replace: 'shared.lossesLeft',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'reduction: a crash loses no message',
    file: 'src/tools/model-check/protocol/model.ts',
    search: 'crashes > 0 && !this.isLossy ?',
    replace: 'false ?',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  {
    name: 'symbolic: a crash loses no message',
    file: 'src/tools/model-check/protocol/symbolic/encoding.ts',
    search: 'hasCrashed && left.some(',
    replace: 'false && left.some(',
    test: 'test/tools/model-check/protocol/reductions.test.ts',
    title: '',
  },
  // A history is linearizable with respect to a model exactly if some order of its operations fits.
  {
    name: 'model: an unknown operation takes effect before its invocation',
    file: 'src/tools/histories/sequential.ts',
    search: 'this.#unknown[index]!.invocation.index <= deadline && ',
    replace: '',
    test: 'test/tools/histories/sequential.test.ts',
    title: 'agrees with a search',
  },
  {
    name: 'model: an unknown operation takes effect twice',
    file: 'src/tools/histories/sequential.ts',
    search: ' && !((from.unknown >> BigInt(index)) & 1n)',
    replace: '',
    test: 'test/tools/histories/sequential.test.ts',
    title: 'agrees with a search',
  },
  {
    name: 'model: equal requests replace each other although the model reads their clients',
    file: 'src/tools/histories/sequential.ts',
    search: 'effect !== effects[0]',
    replace: 'effect === undefined',
    test: 'test/tools/histories/sequential.test.ts',
    title: 'agrees with a search',
  },
  // A role with failures: 'none' never crashes.
  {
    name: 'roles: a node that never fails is killed',
    file: 'src/tools/faults/assumptions.ts',
    search: 'return roleOf(this.#roles, this.#nodes, node).failures;',
    replace: 'return this.#roles.at(-1)!.failures;',
    test: 'test/core/maelstrom/protocol/roles.e2e.test.ts',
    title: 'kill@5,kill:sender@5',
  },
  // A system that stops serving fails.
  {
    name: 'progress: waiting clients excuse each other',
    file: 'src/tools/workloads/calm-load.ts',
    search: 'if (open.includes(invocation)) return false;',
    replace: 'if (open.includes(invocation)) return true;',
    test: 'test/tools/workloads/progress.e2e.test.ts',
    title: 'excuse each other',
  },
  {
    name: 'progress: waiting clients excuse a release that hangs',
    file: 'src/tools/workloads/calm-load.ts',
    search: 'this.#listQueued(waiting).find(isDue)',
    replace: 'this.#listQueued(waiting).find(() => false)',
    test: 'test/tools/workloads/progress.e2e.test.ts',
    title: 'holder can release',
  },
  {
    name: 'progress: the first miss after faults counts',
    file: 'src/tools/workloads/calm-load.ts',
    search: 'isFinal || !cluster.hadFaults',
    replace: 'isFinal || cluster.limitMs > 0',
    test: 'test/tools/workloads/mistakes.test.ts',
    title: 'happens again',
  },
  {
    name: 'progress: a delay excuses a missing reply',
    file: 'src/tools/workloads/calm-load.ts',
    search: 'if (!owesEveryReply) return null;',
    replace: 'if (owesEveryReply !== null) return null;',
    test: 'test/tools/workloads/progress-sentences.test.ts',
    title: 'lets only a lost message or a crash excuse',
  },
  {
    name: 'progress: no node is kept away',
    file: 'src/tools/faults/outage.ts',
    search: 'for (const name of away) {',
    replace: 'for (const name of away.slice(0, 0)) {',
    test: 'test/tools/workloads/progress.e2e.test.ts',
    title: 'keeps each tolerated node away',
  },
  {
    name: 'liveness: a component misses the cycles of its children',
    file: 'src/tools/model-check/liveness.ts',
    search: 'Math.min(lowLink[parent.id]!, lowLink[id]!)',
    replace: 'lowLink[parent.id]!',
    test: 'test/tools/model-check/liveness.test.ts',
    title: '',
  },
  // Skipping the evaluation of a goal changes no verdict.
  {
    name: 'monitor: a goal that has held only after the last request is missed',
    file: 'src/tools/monitor/property-monitor.ts',
    search: 'else if (this.#isAwaited(property)) this.#postponed.set(this.#checks, this.#readState());',
    replace: '',
    test: 'test/tools/monitor/property-monitor.test.ts',
    title: 'evaluates each property in every state',
  },
  // The size of a value changes no result.
  {
    name: 'registers: a cas does not load a large value',
    file: 'src/core/replica/raft/registers/key-registers.ts',
    search: "(op.type === 'read' || op.type === 'cas')",
    replace: "op.type === 'read'",
    test: 'test/core/replica/raft/registers/register-store.test.ts',
    title: 'gives the results of a plain map',
  },
  // A follower confirms only the leader of its own term.
  {
    name: 'a read that is forwarded in an old term confirms its leader',
    file: 'machines/raft/reads.ts',
    search: 'if (context.term === term && !isRecovering(context)) return reads;',
    replace: 'if (!isRecovering(context)) return reads;',
    test: 'test/core/replica/raft/forwarded-reads.test.ts',
    title: 'just after a newer term was seen',
  },
  // Each lease of a batch gets its own result.
  {
    name: 'renewals: a batch logs all leases if one needs the log',
    file: 'src/server/stores/raft/renewals.ts',
    search: "submit({ type: 'renew_leases', ids: remainingIds },",
    replace: "submit({ type: 'renew_leases', ids },",
    test: 'test/server/stores/raft/renewals.test.ts',
    title: 'logs only the leases that need it',
  },
];
