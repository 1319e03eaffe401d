/**
 * Repairs a forked log. A log is named by its author's key and an epoch, a number that is new each
 * time the author opens the scope. It forks when two copies of a replica write different operations
 * under the same name. Each copy's operations from the fork on are a branch. The forked log stays
 * frozen, which means that its operations from `log.frozenAt` on are ignored.
 *
 * A replica that has the author's key repairs its own branch by signing it again as a new log,
 * whose epoch is derived from the branch's hash. Every replica can therefore tell whether a branch
 * was repaired, and two replicas with the same branch write the same new log. Memories that were
 * created in the branch get new ids.
 *
 * A fork is not repaired if another log refers to a frozen operation, because the reference does
 * not say which branch it means, and a repair could restore a deleted memory. Nor is it repaired in
 * an encrypted scope, where a payload's nonce depends on its position.
 */
import { equalBytes } from '../../../../core/kernel/index.ts';
import type { KeyPair } from '../../../../core/protocol/index.ts';
import { branchIds, claimedFork } from './fork-proof.ts';
import { ByteWriter } from './byte-codec.ts';
import { initialChain, headStatement, type Log, type Segment, extendChain } from './log.ts';
import { KINDS, type LogName, OperationReader, writeHeader } from './operation.ts';
import type { Scope } from '../scopes/scope.ts';

/**
 * Repairs the branches that these keys signed, and returns how many operations were signed again.
 *
 * Once a branch is repaired, here or on another replica, its payloads are also removed from the
 * frozen log. A later erasure would reach only the new log, and so miss them.
 */
export function repairForks(scope: Scope, keys: KeyPair, now: number): number {
  let operations = 0;
  for (const log of scope.forks.keys()) {
    const at = log.frozenAt!;
    if (log.signed <= at || !isRepairable(scope, log)) continue;
    const name = repairedName(log, log.lowAt(at));
    const repairedUntil = (): number => Math.min(log.signed, at + (scope.log(name)?.length ?? 0));
    if (
      repairedUntil() < log.signed &&
      equalBytes(log.name.author, keys.publicKey) &&
      !isReferredTo(scope, log)
    ) {
      const taken = scope.take(signBranchAsNewLog(scope, log, name, keys), now, true);
      if (taken.ok) operations += taken.added;
    }
    const copied = Array.from({ length: repairedUntil() - at }, (_, i) => at + i).filter(
      (each) => log.payload(each).length > 0,
    );
    for (const each of copied) log.erasing.add(each);
    log.strip(...copied);
  }
  return operations;
}

/** Whether all known branches of a forked log have been repaired. */
export function isRepaired(scope: Scope, log: Log): boolean {
  if (!isRepairable(scope, log)) return false;
  const at = log.frozenAt!;
  const branches = [
    ...branchIds(scope.forks.get(log)!, scope.options.crypto),
    ...(log.signed > at ? [log.lowAt(at)] : []),
  ];
  return (
    branches.every((each) => (scope.log(repairedName(log, each))?.length ?? 0) > 0) &&
    !isReferredTo(scope, log)
  );
}

/**
 * Whether the scope is unencrypted and the log is frozen exactly at the fork. A log that was
 * compacted beyond the fork is frozen at a later point. Its branch has already been applied, so it
 * is not repaired.
 */
function isRepairable(scope: Scope, log: Log): boolean {
  return scope.keys === null && claimedFork(scope.forks.get(log)!).at === log.frozenAt;
}

/**
 * Names the log that replaces a branch. `branch` is the first four bytes of the branch's hash
 * (`log.lowAt`). The epoch is below 2^30, so it cannot collide with those of ordinary writers,
 * which are higher.
 */
function repairedName({ name }: Log, branch: number): LogName {
  return { author: name.author, epoch: branch >>> 2 };
}

/** Whether an operation of another log refers to a frozen operation of the forked one. */
function isReferredTo(scope: Scope, forked: Log): boolean {
  const operation = new OperationReader();
  for (const log of scope.logs) {
    if (log === forked || !log.numbers.has(forked.index)) continue;
    const isFrozen = (number: number, sequence: number): boolean =>
      log.logs[number] === forked.index && sequence >= forked.frozenAt!;
    for (let sequence = 0; sequence < log.length; sequence++) {
      if (log.row(sequence) === -1) continue;
      log.read(sequence, operation);
      const { creates, recordLog, recordSeq, supersedes } = operation;
      if (!creates && isFrozen(recordLog, recordSeq)) return true;
      for (let i = 0; i < supersedes.length; i += 3) {
        if (isFrozen(supersedes[i]!, supersedes[i + 1]!)) return true;
      }
    }
  }
  return false;
}

/**
 * Re-encodes and signs the frozen operations as a new log, with the same timestamps and payloads.
 */
function signBranchAsNewLog(scope: Scope, log: Log, name: LogName, keys: KeyPair): Segment {
  const { crypto: primitives } = scope.options;
  const at = log.frozenAt!;
  const first = initialChain(name, scope.hash, primitives);
  /** The logs that the new log refers to. It numbers them from 1, because 0 is the log itself. */
  const others: Log[] = [];
  // Operations refer to each other by log number and sequence. This translates such a pair from the
  // old log to the new one.
  const remapReference = (number: number, sequence: number): readonly [number, number] => {
    const target = scope.logs[log.logs[number]!]!;
    if (target === log && sequence >= at) return [0, sequence - at];
    return [others.indexOf(target) + 1 || others.push(target), sequence];
  };
  const writer = new ByteWriter();
  const operation = new OperationReader();
  const stripped: number[] = [];
  let chain = first;
  let before = log.stamp(-1);
  let nextLogNumber = 1;
  for (let sequence = at; sequence < log.signed; sequence++) {
    log.read(sequence, operation);
    const {
      creates,
      recordLog,
      recordSeq,
      creationMask: mask,
      supersedes,
      sources,
      changes,
    } = operation;
    const record = creates ? null : remapReference(recordLog, recordSeq);
    const parts = {
      kind: KINDS[operation.kind]!,
      record: record === null ? null : { log: record[0], seq: record[1], mask },
      supersedes: supersedes.flatMap((each, i) =>
        i % 3 === 0 ? [...remapReference(each, supersedes[i + 1]!), supersedes[i + 2]!] : [],
      ),
      sources: sources.flatMap((each, i) =>
        i % 2 === 0 ? remapReference(each, sources[i + 1]!) : [],
      ),
      fields: [...operation.fields.subarray(0, changes)],
      actions: [...operation.actions.subarray(0, changes)],
    };
    const start = writer.at;
    const stamp = log.stamp(sequence);
    // A header spells out a log's full name the first time that it refers to that log, and uses
    // only the number afterwards.
    const firstMention = (number: number): LogName | null =>
      number < nextLogNumber ? null : others[(nextLogNumber += 1) - 2]!.name;
    writeHeader(writer, parts, stamp, before, operation.payloadLength, firstMention);
    chain = extendChain(
      chain,
      writer.bytes,
      start,
      writer.at,
      log.payloadHash(sequence),
      primitives,
    );
    writer.raw(log.payload(sequence));
    if (log.stripped.has(sequence)) stripped.push(sequence - at);
    before = stamp;
  }
  const count = log.signed - at;
  const signature = primitives.sign(
    keys.secretKey,
    headStatement(first, count, chain, before.ms, before.count),
  );
  return { name, from: 0, count, stripped, bytes: writer.toBytes(), signature };
}
