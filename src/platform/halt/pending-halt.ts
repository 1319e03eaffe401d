/**
 * The fallback of `skein halt` when the halt record (the log of signed halt orders) cannot be
 * written, as on a full disk. A marker file, called the pending halt, then stops everything,
 * whatever scope was requested. It becomes a signed order once the record is writable again.
 */
import { dirname } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { LEASE_LIFE } from '../../core/protocol/halts/lease-keeper.ts';
import type { Operator } from '../../runtime/embedded/halt/operator.ts';
import {
  clearPendingHalt,
  isHaltPending,
  markHaltPending,
  PENDING_HALT,
} from '../../runtime/embedded/halt/pending.ts';
import { HaltRegister, type HaltParticipant } from '../../runtime/embedded/halt/register.ts';
import { isAlive } from '../../runtime/embedded/process-identity.ts';
import { cleanUp } from '../../runtime/embedded/supervisor/record.ts';
import type { StoredHost } from '../stored-hosts.ts';
import { refuse } from '../problem.ts';
import type { HaltReport, HaltRow } from './types.ts';
import type { Outcome, Problem } from '../types.ts';

const POLL_MS = 25;
const REASON = 'ordered while the halt record could not be written';

/** How the pending halt appears in a list of halts. */
export const PENDING_ROW: HaltRow = {
  id: PENDING_HALT,
  scope: 'global',
  level: 'HALTED',
  by: 'skein halt',
  reason: REASON,
  at: 0,
  confirmed: [],
};

/**
 * Stops everything without writing an order. `recordProblem` is the reason why the order could not
 * be written.
 */
export async function haltWithoutRecord(
  path: string,
  recordProblem: Problem,
): Promise<Outcome<HaltReport>> {
  const began = performance.now();
  const present = registeredProcesses(path);
  const isMarked = markHaltPending(path);
  const durableMs = Math.round(performance.now() - began);

  const live = (): readonly HaltParticipant[] =>
    (present ?? []).filter(({ process }) => isAlive(process));
  // Only a run has a `record`: the file in which its process supervisor lists the programs that it
  // started.
  const runs = live().filter(({ record }) => record !== null);

  // There are two cases:
  // - The marker was written. Every process notices it and stops within `LEASE_LIFE`, so wait that
  //   long.
  // - Even the marker could not be written. Kill the runs, which can be resumed later, and stop the
  //   other hosts over their command sockets.
  const mayStillBeRunning = (): boolean =>
    (present === null || live().length > 0) && performance.now() - began < LEASE_LIFE + durableMs;
  if (isMarked) while (mayStillBeRunning()) await setTimeout(POLL_MS);
  else for (const { process: host } of runs) kill(host.pid);
  const stopped = isMarked ? [] : await stopHosts(dirname(path));

  // Kill the programs that the supervisors started. The report counts their process groups, and the
  // processes that had `escaped` from a group.
  let fenced = 0;
  for (const { record } of present ?? []) {
    const { groups = 0, escaped = 0 } =
      record === null ? {} : await cleanUp(record).catch(() => ({ groups: 0, escaped: 0 }));
    fenced += groups + escaped;
  }

  if (isMarked) {
    const { at: _at, confirmed: _confirmed, ...row } = PENDING_ROW;
    const value = {
      ...row,
      reason: recordProblem.what,
      durableMs,
      acknowledgedMs: null,
      answers: [],
      fenced,
      resumeNeeds: 1,
      roles: [],
    };
    return { ok: true, value };
  }

  const details = [
    ...runs.map(
      ({ who, process: host }) =>
        `${who}: process ${host.pid} ${isAlive(host) ? 'is still alive' : 'was killed with its programs'}`,
    ),
    ...stopped.map(
      ({ label }) => `${label} was stopped, and starts nothing until its program is restarted`,
    ),
    ...live().flatMap(({ who, process: host, record, scopes }) =>
      record === null && !stopped.some(({ id }) => scopes.includes(`host/${id}`))
        ? [`${who} (process ${host.pid}) was not stopped`]
        : [],
    ),
  ];
  return refuse({
    kind: 'missing',
    what: `the halt did not take effect: ${recordProblem.what}`,
    details,
    next: recordProblem.next,
  });
}

/**
 * Turns a pending halt into an order. If the order is rejected, it is written as an alarm, which
 * needs no valid signature. Throws `HaltRecordError` if the record still cannot be written.
 */
export function recordPendingHalt(
  path: string,
  register: HaltRegister,
  { name, sign }: Operator,
): void {
  if (!isHaltPending(path)) return;
  const draft = {
    kind: 'halt',
    scope: 'global',
    level: 'HALTED',
    names: null,
    share: 0,
    by: name,
    reason: REASON,
    at: Date.now(),
  } as const;
  if (!register.append(draft, sign).ok) register.alarm(draft);
  clearPendingHalt(path);
}

/**
 * Stops the live hosts over their command sockets, which needs no disk space. Returns those that
 * confirmed.
 */
async function stopHosts(home: string): Promise<readonly StoredHost[]> {
  const [{ listHosts }, { askHost }] = await Promise.all([
    import('../stored-hosts.ts'),
    import('../host-commands.ts'),
  ]);
  const live = listHosts(home).hosts.filter(({ pid }) => pid !== null);
  const answers = await Promise.all(
    live.map(({ store }) => askHost(store, { verb: 'halt-unrecorded' })),
  );
  return live.filter((_, i) => typeof answers[i] === 'object' && answers[i].ok);
}

/** The processes that are registered in the halt record, or null if it cannot be read. */
function registeredProcesses(path: string): readonly HaltParticipant[] | null {
  let register: HaltRegister | null = null;
  try {
    register = new HaltRegister({ path, readOnly: true });
    return register.present();
  } catch {
    return null;
  } finally {
    register?.close();
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // The process has exited or belongs to another user. The caller reports whether it is still
    // alive.
  }
}
