/**
 * Relates the halt records of a repository's working trees. Each tree has its own record and key,
 * so one halt of the repository is one order in each record, all with the same `repositoryHalt`.
 *
 * The tree of a cluster's node is left out: it would pass the order on to the whole cluster, where
 * no resume from here reaches it.
 */
import { basename, dirname, join } from 'node:path';
import { abortsWork } from '../../core/protocol/halts/halt-levels.ts';
import type { HaltLog, HaltOrder } from '../../core/protocol/index.ts';
import { otherWorkingTrees } from '../../runtime/embedded/git-state.ts';
import { findHaltCopy, hasHaltRecord } from '../../runtime/embedded/halt/copy.ts';
import {
  HaltRecordError,
  HaltRegister,
  mayBeAffectedByHalt,
} from '../../runtime/embedded/halt/register.ts';
import type { Operator } from '../../runtime/embedded/index.ts';
import { isAlive } from '../../runtime/embedded/process-identity.ts';
import { onBehalfOf } from './orders.ts';
import type { HaltRequest } from './types.ts';

/**
 * The state directories of the other working trees that have a halt record. The rest adopt a halt
 * when they get one.
 */
export function otherHomes(home: string): string[] {
  if (basename(home) !== '.skein') return [];
  return otherWorkingTrees(dirname(home))
    .map((top) => join(top, '.skein'))
    .filter((other) => hasHaltRecord(join(other, 'halt.db')));
}

export function isClusterNode(home: string): boolean {
  return readHaltRecord(home, (register) => register.read().cluster !== null) === true;
}

/**
 * Whether something runs in this state directory that the halt should stop, and that no halt there
 * restricts as much.
 */
export function escapesHalt(
  home: string,
  { scope, level }: Pick<HaltRequest, 'scope' | 'level'>,
): boolean {
  const escapes = readHaltRecord(home, (register) => {
    const covering = register.read().inForce(['global', scope]);
    if (covering.some((halt) => abortsWork(halt) || halt.level === level)) return false;
    return register
      .present()
      .some(({ process, scopes }) => isAlive(process) && mayBeAffectedByHalt(scopes, scope));
  });
  return escapes === true;
}

/**
 * The active orders of a record that belong to a halt of the repository. Those of a followed
 * machine do not.
 */
export function activeRepositoryHalts(log: HaltLog): HaltOrder[] {
  const orders = log.inForce(null).map(({ order }) => order);
  return orders.filter(
    ({ repositoryHalt, relayed }) => repositoryHalt !== undefined && relayed === undefined,
  );
}

/** The halts of the repository that are active in its other working trees. */
export function haltsOfOtherTrees(home: string): HaltOrder[] {
  // A record with an active halt has a copy, which is cheaper to look for than the record is to
  // open.
  const restricted = otherHomes(home).filter((other) => findHaltCopy(other)?.exists === true);
  return restricted.flatMap(
    (other) => readHaltRecord(other, (register) => activeRepositoryHalts(register.read())) ?? [],
  );
}

/**
 * Adds the repository's active halts that this record has never had, as in a working tree that was
 * created after them. Throws `HaltRecordError`.
 */
export function adoptRepositoryHalts(register: HaltRegister, openKey: () => Operator): void {
  for (const { epoch: _epoch, from: _from, ...halt } of haltsOfOtherTrees(dirname(register.path))) {
    const log = register.read();
    if (
      log.cluster !== null ||
      log.orders.some(({ repositoryHalt }) => repositoryHalt === halt.repositoryHalt)
    ) {
      continue;
    }

    const operator = openKey();
    const draft = { ...halt, by: onBehalfOf(operator, halt.by).name };
    const isAppended = register.append(draft, operator.sign).ok;
    // The record's key is lost. An alarm needs no signature, and halts everything.
    if (!isAppended && !register.read().inForce(['global']).some(abortsWork)) register.alarm(draft);
  }
}

/**
 * Reads the halt record of a state directory. Returns null if it is unusable, in which case nothing
 * runs there.
 */
export function readHaltRecord<T>(home: string, read: (register: HaltRegister) => T): T | null {
  let register: HaltRegister | null = null;
  try {
    register = new HaltRegister({ path: join(home, 'halt.db'), readOnly: true });
    return read(register);
  } catch (error) {
    if (error instanceof HaltRecordError) return null;
    throw error;
  } finally {
    register?.close();
  }
}
