/**
 * The operations behind `skein halt`, `resume` and `operators` for one state directory. This module
 * writes halt orders, collects their acknowledgements, and answers whether work may start.
 *
 * - The halt record (`HaltRegister`) is the shared log of signed orders. A later order, such as a
 *   resume, has the epoch of its halt in `names`.
 * - Live hosts and process supervisors register in the record, where `present()` lists them. Each
 *   stops its own work and writes an acknowledgement, which lists what was `stopped` and what is
 *   `left` running.
 * - A key with the role `HALTS_ONLY` may order halts but not lift them.
 * - A directory can follow another machine. It then obeys that machine's halts too, and may work
 *   only while it keeps receiving leases from it.
 */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { abortsWork, HALT_MODES } from '../../core/protocol/halts/halt-levels.ts';
import type { HaltAck, Operator, Places, HaltParticipant } from '../../runtime/embedded/index.ts';
import { openOperator } from '../../runtime/embedded/halt/operator.ts';
import { isHaltPending } from '../../runtime/embedded/halt/pending.ts';
import {
  mayBeAffectedByHalt,
  HaltRecordError,
  HaltRegister,
} from '../../runtime/embedded/halt/register.ts';
import { createStateDirectory } from '../../runtime/embedded/state-directory.ts';
import { repositoryPlaces } from '../../runtime/embedded/places.ts';
import { isAlive } from '../../runtime/embedded/process-identity.ts';
import { cleanUp as cleanSupervisorRecord } from '../../runtime/embedded/supervisor/record.ts';
import type { HaltAuthority, HaltOrder } from '../../core/protocol/index.ts';
import {
  haltEpoch,
  haltId,
  HALTS_ONLY,
  withAncestors,
} from '../../core/protocol/halts/halt-order.ts';
import { LEASE_LIFE } from '../../core/protocol/halts/lease-keeper.ts';
import { KeysError } from '../../core/ports/keys.ts';
import { displayName } from '../host-address.ts';
import {
  changeOperators,
  onBehalfOf,
  buildOperatorsReport,
  resumeHalt,
  toHaltRow,
} from './orders.ts';
import { haltWithoutRecord, PENDING_ROW, recordPendingHalt } from './pending-halt.ts';
import { adoptRepositoryHalts } from './working-trees.ts';
import { refuse } from '../problem.ts';
import type { ExplanationLine, Outcome, Problem, SubjectTrace } from '../types.ts';
import type {
  HaltAnswer,
  HaltReport,
  HaltRequest,
  HaltRow,
  OperatorsReport,
  ResumeReport,
} from './types.ts';
import { hasHaltRecord } from '../../runtime/embedded/halt/copy.ts';

// After this, a process that has not acknowledged is reported and its programs are killed.
export const ACKNOWLEDGED_MS_MAX = 5000;
const POLL_MS = 10;
const LIST_COMMAND = 'skein halt --list';

type OrderRequest = HaltRequest & Pick<HaltOrder, 'repositoryHalt'>;

export class Halts {
  readonly #places: Places;
  readonly #person: string | undefined;

  /**
   * If `person` is given, orders name that person beside the signing key. The HTTP API passes the
   * name to the CLI in `SKEIN_ON_BEHALF_OF`.
   */
  constructor(places: Places, person: string | undefined = process.env['SKEIN_ON_BEHALF_OF']) {
    this.#places = places;
    this.#person = person;
  }

  /** The halts of another state directory, for the same person. */
  inHome(home: string): Halts {
    return haltsIn(home, this.#person);
  }

  /**
   * Writes a halt and waits at most 5 s for the acknowledgements. If the given key fails, the
   * directory's own key is used. If the record cannot be written (a problem of the kind `missing`),
   * a halt that aborts work falls back to `haltWithoutRecord`.
   */
  async order(request: OrderRequest): Promise<Outcome<HaltReport>> {
    const first = await this.#order(request);
    const ordered =
      first.ok || request.key === null ? first : await this.#order({ ...request, key: null });
    if (ordered.ok || ordered.problem.kind !== 'missing') return ordered;
    const { problem } = ordered;
    if (abortsWork(request)) return haltWithoutRecord(this.#places.haltRecord, problem);
    return refuse({
      kind: 'missing',
      what: `nothing is ${request.level}: ${problem.what}`,

      next: '`skein halt` stops everything even when the halt record cannot be written',
    });
  }

  /**
   * Appends the order, waits for acknowledgements, kills the programs that no supervisor stopped,
   * and builds the report.
   */
  async #order({ key, reason, ...asked }: OrderRequest): Promise<Outcome<HaltReport>> {
    return this.#withRecord(key, async (register, operator) => {
      const began = performance.now();
      const draft = {
        ...asked,
        kind: 'halt',
        names: null,
        share: 0,
        by: operator.name,
        reason,
        at: Date.now(),
      } as const;
      const appended = register.append(draft, operator.sign);
      // If the record rejects the directory's own key, the key that created the record is lost.
      // Stopping must still work, so write an alarm: an order that needs no valid signature and
      // halts everything.
      const isAlarm =
        !appended.ok &&
        appended.refusal.reason === 'bad-signature' &&
        key === null &&
        abortsWork(asked);
      if (!appended.ok && !isAlarm) {
        return refuse({ kind: 'refused', what: appended.refusal.detail, next: LIST_COMMAND });
      }
      const { epoch, scope, by } = appended.ok ? appended.order : register.alarm(draft);
      const level = appended.ok ? asked.level : 'HALTED';
      const durableMs = performance.now() - began;

      // A process that registers later reads the order before it starts any work, so it need not
      // acknowledge.
      const present = register.present();
      const tally = (): AcknowledgementTally =>
        tallyAcknowledgements(present, { level, scope }, register.acknowledged(epoch), isAlive);
      let { gone, silent, answers } = tally();
      while (silent.length > 0 && performance.now() - began < ACKNOWLEDGED_MS_MAX) {
        await pause(POLL_MS);
        ({ gone, silent, answers } = tally());
      }
      const acknowledgedMs =
        silent.length === 0 && answers.length > 0 ? Math.round(performance.now() - began) : null;

      // Processes that acknowledged with work still running, and have died since.
      const unfinished = present.filter(
        ({ who, process }) =>
          answers.some((one) => one.who === who && one.acknowledged && one.left.length > 0) &&
          !isAlive(process),
      );
      // The number of process groups, and of processes that had escaped their group, that are
      // killed here.
      let fenced = 0;
      for (const { record } of abortsWork({ level }) ? [...gone, ...silent, ...unfinished] : []) {
        // No responsive supervisor can kill these programs, so kill them from here. `record` is the
        // file in which the supervisor lists them.
        const { groups, escaped } =
          record === null ? { groups: 0, escaped: 0 } : await cleanSupervisorRecord(record);
        fenced += groups + escaped;
      }

      try {
        for (const { who, process } of gone) register.leave(who, process);
      } catch {
        // The order is already durable. Removing dead entries needs disk space and can wait.
      }

      const { resumeNeeds, signers } = register.read().authority;
      const roles = [...new Set(signers.map(({ role }) => role))].filter(
        (role) => role !== HALTS_ONLY,
      );
      const summary = {
        id: haltId(epoch),
        scope,
        level,
        reason,
        by,
        durableMs: Math.round(durableMs),
      };
      const unreached = unreachedPeers(scope, present, register.acknowledged(epoch));
      const named = answers.map((answer) => withHostName(answer, present));
      const missed = unreached.length === 0 ? {} : { unreached };
      return {
        ok: true,
        value: {
          ...summary,
          acknowledgedMs,
          answers: named,
          fenced,
          resumeNeeds,
          roles,
          ...missed,
        },
      };
    });
  }

  /** Whether the record lists a live process that a halt would stop. */
  isBusy(): boolean {
    return this.running().length > 0;
  }

  /** The live hosts and supervisors that answer halts here. */
  running(): readonly HaltParticipant[] {
    return this.#readRecord((register) =>
      register.present().filter(({ process }) => isAlive(process)),
    );
  }

  /**
   * The scopes that are running on other machines, from the acknowledgements of the halt `id`. Only
   * machines that follow this one report them.
   */
  followerScopes(id: string): readonly string[] {
    return this.#readRecord((register) =>
      register.acknowledged(Number(id.split('/')[1])).flatMap(({ scopes }) => scopes ?? []),
    );
  }

  #readRecord<T>(read: (register: HaltRegister) => readonly T[]): readonly T[] {
    if (!existsSync(this.#places.haltRecord)) return [];
    let register: HaltRegister | null = null;
    try {
      register = new HaltRegister({ path: this.#places.haltRecord });
      return read(register);
    } catch {
      return []; // nothing can be running: every process stops when the record is unusable
    } finally {
      register?.close();
    }
  }

  /** Confirms the resume of one halt. The halt is lifted once enough operators have confirmed. */
  async resume(id: string, reason: string, key: string | null): Promise<Outcome<ResumeReport>> {
    return this.#withRecord(key, async (register, operator) =>
      resumeHalt(register, operator, id, reason),
    );
  }

  /** The active halts, most severe first. */
  async list(): Promise<Outcome<readonly HaltRow[]>> {
    const listed = await this.#withRecord<readonly HaltRow[]>(
      null,
      async (register, _operator, directoryKey) => {
        adoptRepositoryHalts(register, () => directoryKey);
        return { ok: true, value: activeHaltRows(register) };
      },
    );
    return listed.ok || !isHaltPending(this.#places.haltRecord)
      ? listed
      : { ok: true, value: [PENDING_ROW] };
  }

  /**
   * Like `list`, but creates no new record. Without a record or a copy to restore it from, there
   * are no halts.
   */
  listReadOnly(): Outcome<readonly HaltRow[]> {
    const path = this.#places.haltRecord;
    if (isHaltPending(path)) return { ok: true, value: [PENDING_ROW] };
    if (!hasHaltRecord(path)) return { ok: true, value: [] };
    let register: HaltRegister | null = null;
    try {
      register = new HaltRegister({ path, readOnly: true });
      return { ok: true, value: activeHaltRows(register) };
    } catch (error) {
      if (!(error instanceof HaltRecordError)) throw error;
      return refuse({ kind: 'missing', what: error.message, next: repairHint(path, error) });
    } finally {
      register?.close();
    }
  }

  /** The history of one halt: its orders and acknowledgements in chronological order. */
  async explain(id: string): Promise<Outcome<SubjectTrace>> {
    return this.#withRecord(null, async (register) => {
      const epoch = haltEpoch(id);
      const log = register.read();
      if (epoch === null || log.halt(epoch) === null) {
        return refuse({ kind: 'usage', what: `${id} does not exist`, next: LIST_COMMAND });
      }
      const line = (at: number, kind: string, who: string, what: string): ExplanationLine => {
        return { entry: null, at, incarnation: 0, commit: 0, kind, who, what };
      };
      const orders = log.orders
        .filter((order) => order.epoch === epoch || order.names === epoch)
        .map((order) =>
          line(
            order.at,
            order.kind,
            order.by,
            describeOrder(order, log.endedBy(epoch) === order.epoch),
          ),
        );
      const answers = register.acknowledged(epoch).map(({ at, who, stopped, left }) => {
        const runs = left.length === 0 ? '' : `, and could not stop ${left.join(', ')}`;
        return line(
          at,
          'acknowledged',
          who,
          `stopped ${stopped.length === 0 ? 'nothing' : stopped.join(', ')}${runs}`,
        );
      });
      return {
        ok: true,
        value: {
          subject: id,
          lines: [...orders, ...answers].toSorted((a, b) => a.at - b.at),
          left: 0,
        },
      };
    });
  }

  async operators(key: string | null): Promise<Outcome<OperatorsReport>> {
    return this.#withRecord(key, async (register, operator) => ({
      ok: true,
      value: buildOperatorsReport(register.read(), operator, null),
    }));
  }

  /**
   * Confirms a new set of operators, which needs the same quorum as a resume. The state directory's
   * own key can still halt.
   */
  async setOperators(
    authority: HaltAuthority,
    key: string | null,
  ): Promise<Outcome<OperatorsReport>> {
    return this.#withRecord(key, async (register, operator, directoryKey) =>
      changeOperators(register, operator, authority, directoryKey.publicKey),
    );
  }

  /**
   * Raising a run's limits requires a key that may lift halts. Returns the problem, or null if
   * `key` is such a key.
   */
  async refusalToRaise(run: string, key: string | null): Promise<Problem | null> {
    const asked = await this.#withRecord(
      key,
      async (register, operator): Promise<Outcome<Problem | null>> => {
        const signer = register
          .read()
          .authority.signers.find(({ publicKey }) => publicKey === operator.publicKey);
        if (signer !== undefined && signer.role !== HALTS_ONLY) return { ok: true, value: null };
        const what = `raising the limits of run ${run} requires an operator's key, because this repository has named operators`;
        const next = `skein resume ${run} with the same limits, or the higher ones with --key FILE`;
        return { ok: true, value: { kind: 'policy', what, details: [], next } };
      },
    );
    return asked.ok ? asked.value : asked.problem;
  }

  /**
   * Returns why work in these scopes may not start or continue, or null if it may. `inForce` lists
   * the most severe halt first.
   */
  async refusal(scopes: readonly string[]): Promise<Problem | null> {
    const asked = await this.#withRecord(
      null,
      async (register, _operator, directoryKey): Promise<Outcome<Problem | null>> => {
        adoptRepositoryHalts(register, () => directoryKey);
        const log = register.read();
        const [worst] = log.inForce(['global', ...scopes]);
        if (worst === undefined) {
          // `heardAgo` is the time since the last lease from the followed machine.
          if (register.heardAgo < LEASE_LIFE) return { ok: true, value: null };
          const { by, reason } = missingLeaseRow();
          const what = `nothing can start without a lease from ${by}: ${reason}`;
          return {
            ok: true,
            value: {
              kind: 'policy',
              what,
              details: [],
              next: 'skein lease follow PLACE, and keep it running',
            },
          };
        }
        // `there` is the halt's id on the followed machine, if it came from that machine.
        // `liftedBy` is null for a permanent halt.
        const { id, scope, level, by, reason, there } = toHaltRow(worst, log);
        const { liftedBy } = HALT_MODES[level];
        const liftCommand =
          liftedBy === 'thaw'
            ? `skein thaw ${scope === 'global' ? 'all' : displayName(scope)}`
            : `skein resume ${there ?? id}`;
        const next =
          liftedBy === null
            ? ''
            : there === undefined
              ? liftCommand
              : `${liftCommand}, on the followed machine`;
        const details = [`${id} by ${by}: ${reason === '' ? 'no reason given' : reason}`];
        const what = `${displayName(scope)} is ${level}: nothing can start`;
        const step = next === liftCommand ? { step: { action: 'lift-halt' } as const } : {};
        return { ok: true, value: { kind: 'policy', what, details, next, ...step } };
      },
    );
    return asked.ok ? asked.value : asked.problem;
  }

  /**
   * Opens the halt record, calls `act`, and turns record, key and disk-full errors into problems.
   * `operator` signs with the key file `key`. `directoryKey` is the state directory's own key,
   * which is created on first use and signs if `key` is null.
   */
  async #withRecord<T>(
    key: string | null,
    act: (
      register: HaltRegister,
      operator: Operator,
      directoryKey: Operator,
    ) => Promise<Outcome<T>>,
  ): Promise<Outcome<T>> {
    let register: HaltRegister | null = null;
    try {
      const directoryKey = openHome(this.#places);
      if (key !== null && !existsSync(key)) {
        return refuse({
          kind: 'missing',
          what: `key file ${key} does not exist`,
          next: `skein operators key ${key}`,
        });
      }
      const operator = onBehalfOf(key === null ? directoryKey : openOperator(key), this.#person);
      register = new HaltRegister({ path: this.#places.haltRecord, authority: directoryKey.alone });
      recordPendingHalt(this.#places.haltRecord, register, directoryKey);
      return await act(register, operator, directoryKey);
    } catch (error) {
      const isFull =
        error instanceof Error &&
        'code' in error &&
        (error.code === 'ENOSPC' || error.code === 'EDQUOT');
      if (!(isFull || error instanceof HaltRecordError || error instanceof KeysError)) throw error;
      const next =
        error instanceof KeysError
          ? 'skein operators lists the accepted keys'
          : repairHint(this.#places.haltRecord, error);
      return refuse({ kind: 'missing', what: error.message, next });
    } finally {
      register?.close();
    }
  }
}

/** The halts of a state directory. */
export function haltsIn(home: string, person?: string): Halts {
  return new Halts(repositoryPlaces(dirname(home), process.env, home), person);
}

/** Whether anything that a halt would stop is running in this state directory. */
export function isHomeBusy(home: string): boolean {
  return haltsIn(home).isBusy();
}

export interface AcknowledgementTally {
  /**
   * One answer for each process that is alive or has acknowledged. A silent process lists itself as
   * possibly still running.
   */
  readonly answers: readonly HaltAnswer[];
  /** The live processes that have not acknowledged yet. */
  readonly silent: readonly HaltParticipant[];
  /** The processes that died without acknowledging. */
  readonly gone: readonly HaltParticipant[];
}

/** Works out which registered processes must acknowledge a halt, and what each has answered. */
export function tallyAcknowledgements(
  present: readonly HaltParticipant[],
  { level, scope }: Pick<HaltRequest, 'level' | 'scope'>,
  acks: readonly HaltAck[],
  isLive: (process: HaltParticipant['process']) => boolean,
): AcknowledgementTally {
  const mustAnswer = present.filter((one) => mustAcknowledge(one, level, scope));
  // A process that has acknowledged counts even if it has exited since, as a run soon does.
  const aliveOrAcknowledged = mustAnswer.filter(
    (one) => acks.some(({ who }) => who === one.who) || isLive(one.process),
  );
  return {
    answers: aliveOrAcknowledged.map(({ who }) => findAnswer(who, acks)),
    silent: aliveOrAcknowledged.filter(({ who }) => acks.every((ack) => ack.who !== who)),
    gone: mustAnswer.filter((one) => !aliveOrAcknowledged.includes(one)),
  };
}

/**
 * The record identifies a host as `host <realm>/<name>`. Released programs expect `who` in a report
 * to be `host <name>`, so this shortens `who` and puts the full name in `host`.
 */
function withHostName(answer: HaltAnswer, present: readonly HaltParticipant[]): HaltAnswer {
  const [, realm, name] = /^host ([\w-]+)\/(.+)$/s.exec(answer.who) ?? [];
  const host = `host/${realm}/${name}`;
  if (!present.some(({ who, scopes }) => who === answer.who && scopes.includes(host))) {
    return answer;
  }
  const who = `host ${name}`;
  return { ...answer, who, host, left: answer.left.map((one) => (one === answer.who ? who : one)) };
}

/**
 * Returns the hosts that the halt should stop but cannot reach, because they use another state
 * directory. The local hosts list their network peers in their acknowledgements, which is how those
 * hosts are known.
 */
function unreachedPeers(
  scope: string,
  present: readonly HaltParticipant[],
  acks: readonly HaltAck[],
): readonly string[] {
  const reachedScopes = new Set(
    present.filter(({ process }) => isAlive(process)).flatMap(({ scopes }) => scopes),
  );
  for (const followed of acks.flatMap((ack) => ack.scopes ?? [])) reachedScopes.add(followed);
  const peers = new Set(acks.flatMap((ack) => ack.peers ?? []));
  return [...peers]
    .filter((peer) => !reachedScopes.has(peer) && mayBeAffectedByHalt(withAncestors([peer]), scope))
    .toSorted();
}

/**
 * The number of live hosts and supervisors that have missed the deadline for acknowledging an
 * active halt.
 */
export function countSilentHosts(register: HaltRegister, now: number): number {
  const silent = new Set<string>();
  const overdueHalts = register
    .read()
    .inForce(null)
    .filter(({ order }) => now - order.at > ACKNOWLEDGED_MS_MAX);
  if (overdueHalts.length === 0) return 0;
  const present = register.present();
  for (const { order, level } of overdueHalts) {
    const { scope, epoch } = order;
    for (const one of tallyAcknowledgements(
      present,
      { level, scope },
      register.acknowledged(epoch),
      isAlive,
    ).silent) {
      silent.add(one.who);
    }
  }
  return silent.size;
}

function describeOrder(
  { kind, level, scope, share, reason }: HaltOrder,
  liftsHalt: boolean,
): string {
  const why = reason === '' ? '' : `: ${reason}`;
  if (kind === 'halt') return `${level} ${displayName(scope)}${why}`;
  if (kind === 'stage') return `${share} % of agents may run${why}`;
  const liftedText = share === 100 ? 'lifted' : `lifted, ${share} % of agents resume first`;
  return `${liftsHalt ? liftedText : 'resume confirmed, waiting for other operators'}${why}`;
}

/**
 * Whether a process must acknowledge this halt. That depends on the scope, and on the process's
 * `answers`:
 * - `stop` (a supervisor): only halts that kill work.
 * - `ease` (a run's host): only halts that block new work without killing any.
 * - anything else: both.
 */
function mustAcknowledge(
  { answers, scopes }: HaltParticipant,
  level: HaltRequest['level'],
  scope: string,
): boolean {
  return (
    answers !== (abortsWork({ level }) ? 'ease' : 'stop') && mayBeAffectedByHalt(scopes, scope)
  );
}

/** Returns the public key of an operator's key file, and creates the file if it does not exist. */
export function operatorKey(path: string): Outcome<string> {
  try {
    return { ok: true, value: openOperator(path).publicKey };
  } catch (error) {
    if (!(error instanceof KeysError)) throw error;
    return refuse({
      kind: 'missing',
      what: error.message,
      next: 'pass a key file in a directory that you own',
    });
  }
}

/**
 * Creates the state directory, with its `.gitignore` and its operator key, if necessary. Returns
 * that key.
 */
export function openHome(places: Pick<Places, 'home' | 'operatorSeed'>): Operator {
  createStateDirectory(places.home);
  return openOperator(places.operatorSeed);
}

/**
 * A list entry that reports a missing lease from the followed machine. Nothing can run without a
 * lease, so it is shown like a halt.
 */
function missingLeaseRow(): HaltRow {
  const by = 'the followed machine';
  return {
    id: 'no-lease',
    scope: 'global',
    level: 'HALTED',
    by,
    reason: 'no lease was received for 2 s',
    at: Date.now(),
    confirmed: [],
  };
}

function repairHint(path: string, error: unknown): string {
  if (error instanceof HaltRecordError && error.isNewer) return 'upgrade Skein';
  return `free space on the disk or correct the permissions of ${path}, then: ${LIST_COMMAND}`;
}

/** The active halts, most severe first. */
function activeHaltRows(register: HaltRegister): readonly HaltRow[] {
  const log = register.read();
  const rows = log.inForce(null).map((one) => toHaltRow(one, log));
  return register.heardAgo < LEASE_LIFE ? rows : [...rows, missingLeaseRow()];
}

function findAnswer(who: string, acks: readonly HaltAck[]): HaltAnswer {
  const ack = acks.find((one) => one.who === who);
  if (ack === undefined) {
    return { who, acknowledged: false, stopped: [], left: [who], detail: 'no answer' };
  }
  const { stopped, left, detail, caveat } = ack;
  return {
    who,
    acknowledged: true,
    stopped,
    left,
    detail: caveat === undefined ? detail : `${detail} (${caveat})`,
  };
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms));
}
