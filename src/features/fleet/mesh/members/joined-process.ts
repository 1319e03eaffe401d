/**
 * Runs the members of one `joinMesh` call in the user's process. It keeps a connection to the
 * member socket of the fleet's process (the *node*), reconnecting as needed. It sends `hello`, and
 * the node answers `welcome`, after which the members join.
 *
 * `MemberHost`, run by `#driver`, is the state machine that decides when to prepare and commit
 * actions, on this process's clock. `ActionRunner` calls the user's functions for actions, and
 * `JoinedAnswers` does so for gathers.
 */
import { randomUUID } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, SkeinError, TIMER_MS_MAX } from '../../../../core/kernel/index.ts';
import { guarded } from '../../engine/definition/description.ts';
import { type HostEffect, type HostInput, MemberHost, type SectorToHost } from '../core/index.ts';
import { systemClock } from '../alarm.ts';
import { Driver } from '../driver.ts';
import type { JoinedMesh, JoinMeshOptions } from './join-types.ts';
import { JoinedAnswers } from './joined-answers.ts';
import { type CommitLogPlace, JoinedCommits } from './joined-commits.ts';
import { readLines, writeLine } from './lines.ts';
import { offerLabels } from './member-info.ts';
import {
  type ClientLine,
  FRAMES_VERSION,
  type NodeLine,
  reservedAmong,
  nameTakenMessage,
} from './member-lines.ts';
import { ActionRunner } from '../action-runner.ts';
import { SpendReports } from './spend-reports.ts';

const RETRY_MS = 200;
/** How long a fleet that is running gets to accept the members. */
const JOIN_MS = 30_000;
/** How long leaving waits for a node that does not close its side. */
const LEAVE_MS = 2_000;

export class JoinedProcess {
  readonly #options: JoinMeshOptions;
  /** Returns the address of the member socket: a path, or a TCP port on loopback. */
  readonly #locate: () => string | number;
  readonly #id = randomUUID();
  readonly #driver: Driver<HostInput, HostEffect>;
  readonly #runner: ActionRunner;
  readonly #answers: JoinedAnswers;
  readonly #commits: JoinedCommits | null;
  readonly #onError: (error: Error) => void;
  /**
   * The vetoes that the node has sent: why a halt or a policy forbids a member to act. Keyed by
   * `run` (the id of one execution of an action) and then by member.
   */
  readonly #vetoes = new Map<string, Map<string, string>>();
  /** Null once all members have joined for the first time. */
  #starting: PromiseWithResolvers<void> | null = Promise.withResolvers();
  #socket: Socket | null = null;
  #isWelcomed = false;
  /** How many members the node has neither accepted nor refused on this connection. */
  #pendingJoins = Infinity;
  /** The labels, as JSON, with which the members last joined. Empty before the first join. */
  #joinedLabels = '';
  /**
   * The spending reports that the node has not confirmed yet, by key. They are sent again on each
   * new connection.
   */
  readonly #unconfirmedSpending = new Map<string, { readonly line: ClientLine; confirm(): void }>();
  readonly #reports = new SpendReports(
    (batch) =>
      new Promise<void>((confirm) => {
        const line = { type: 'spend', ...batch } as const;
        this.#unconfirmedSpending.set(batch.key, { line, confirm });
        if (this.#isWelcomed) this.#sendBatched(line);
      }),
  );
  readonly #refusedNames = new Set<string>();
  #problem = 'it has not answered';
  #giveUpAt = Infinity;
  #retry: NodeJS.Timeout | undefined;
  #leaving: Promise<void> | null = null;

  constructor(options: JoinMeshOptions, locate: () => string | number, commitLog?: CommitLogPlace) {
    const { clock = systemClock(), actions = [] } = options;
    this.#commits =
      options.commitLog === false || actions.length === 0
        ? null
        : new JoinedCommits(commitLog, actions);
    this.#options = options;
    this.#locate = locate;
    this.#onError =
      guarded('onError of joinMesh', options.onError) ??
      ((error) => process.emitWarning(error.message, 'SkeinWarning'));
    this.#driver = new Driver(
      new MemberHost({ incarnation: this.#id }),
      clock,
      (effect) => this.#perform(effect),
      'exact',
    );
    this.#answers = new JoinedAnswers(options, this.#reports, (line) => this.#sendBatched(line));
    this.#runner = new ActionRunner({
      handlers: this.#reports.wrapHandlers({ commit() {}, ...options }),
      actions,
      clock,
      spinLimitMs: Infinity,
      spend: this.#reports.add,
      checkVetoes: ({ run }) => {
        const refusal = this.#commits?.refusal(run) ?? null;
        const vetoes = this.#vetoes.get(run);
        return refusal === null && vetoes === undefined
          ? null
          : (member) => refusal ?? vetoes?.get(member) ?? null;
      },
      report: (input) => this.#driver.handle(input),
      warn: (detail) => this.#onError(new Error(detail)),
    });
  }

  async start(timeoutMs: number): Promise<JoinedMesh> {
    await this.#commits?.load();
    const { promise } = this.#starting!;
    this.#giveUpAt = performance.now() + timeoutMs;
    const timer = setTimeout(() => this.#giveUp(), Math.min(timeoutMs + JOIN_MS, TIMER_MS_MAX));
    this.#connect();
    try {
      await promise;
    } catch (error) {
      await this.#leave();
      throw error;
    } finally {
      clearTimeout(timer);
    }
    this.#starting = null;
    const isConnected = (): boolean => this.#pendingJoins <= 0 && this.#leaving === null;
    return {
      get isConnected() {
        return isConnected();
      },
      leave: () => this.#leave(),
    };
  }

  #connect(): void {
    let address: string | number;
    try {
      address = this.#locate();
    } catch (error) {
      return this.#onDisconnected(describeConnectError(error));
    }
    const socket = (this.#socket = connect(
      typeof address === 'string'
        ? { path: address }
        : { host: '127.0.0.1', port: address, noDelay: true },
    ));
    this.#problem = 'it has not answered';
    socket
      .on('error', (error) => (this.#problem = describeConnectError(error)))
      .once('close', () => this.#onDisconnected(this.#problem));
    this.#send({ type: 'hello', version: FRAMES_VERSION, host: this.#id });
    readLines(socket, (text) => {
      let line: NodeLine;
      try {
        line = JSON.parse(text ?? '') as NodeLine;
      } catch {
        return void socket.destroy(new Error('the node sent an invalid line'));
      }
      this.#receive(line);
    });
  }

  #onDisconnected(problem: string): void {
    const wasWelcome = this.#isWelcomed;
    this.#socket = null;
    this.#isWelcomed = false;
    this.#pendingJoins = Infinity;
    this.#problem = problem;
    if (this.#leaving !== null) return;
    if (performance.now() >= this.#giveUpAt) this.#giveUp();
    this.#retry = setTimeout(() => this.#connect(), RETRY_MS);
    if (!wasWelcome) return;
    this.#answers.cancelAll();
    this.#driver.handle({ type: 'closed' });
    if (this.#starting === null) {
      this.#onError(
        new SkeinError('closed', 'the connection to the mesh was lost; reconnecting', {
          retryable: true,
        }),
      );
    }
  }

  #receive(line: NodeLine): void {
    if (line.type === 'frame') {
      const message = line.frame.message as SectorToHost | undefined;
      if (message?.type === 'decide' && message.decision === 'commit') {
        this.#commits?.store(message.run);
      }
      this.#driver.handle(line);
    } else if (line.type === 'welcome') {
      this.#joinMembers(line.labels, line.reserved);
    } else if (line.type === 'ask' && this.#leaving === null) {
      this.#answers.ask(line);
    } else if (line.type === 'cancel') {
      this.#answers.cancel(line.call);
    } else if (line.type === 'error') {
      this.#fail(new SkeinError(line.code, `the node of the mesh says: ${line.message}`));
    } else if (line.type === 'spent') {
      this.#unconfirmedSpending.get(line.key)?.confirm();
      this.#unconfirmedSpending.delete(line.key);
    } else if (line.type === 'veto') {
      const vetoes = this.#vetoes.get(line.run) ?? new Map<string, string>();
      this.#vetoes.set(line.run, vetoes);
      for (const name of line.members) vetoes.set(name, line.reason);
    }
  }

  /**
   * Joins the members after the node's `welcome`. `agents` are the names of the fleet's own agents,
   * which members may not use.
   *
   * After a reconnect, `MemberHost` rejoins its members by itself, so only those whose names were
   * refused before are joined here. If the node has restarted with other labels, all members leave
   * and join again with the new labels.
   */
  #joinMembers(nodeLabels: Readonly<Record<string, string>>, agents: readonly string[]): void {
    const { members, actions = [], offers = [], idempotent = false } = this.#options;
    const labels = {
      ...nodeLabels,
      ...this.#options.labels,
      ...offerLabels(
        this.#id,
        offers.map(({ type }) => type),
        offers.flatMap(({ resultHash }) => resultHash ?? []),
        idempotent,
      ),
    };
    const previousLabels = this.#joinedLabels;
    const currentLabels = JSON.stringify(labels);
    const reserved = reservedAmong(members, agents);
    if (reserved.length > 0) this.#fail(new SkeinError('name-taken', nameTakenMessage(reserved)));
    if (reserved.length > 0 && this.#starting !== null) return;
    this.#joinedLabels = currentLabels;
    this.#isWelcomed = true;
    this.#pendingJoins = members.length;
    if (previousLabels !== '' && previousLabels !== currentLabels) {
      for (const name of members) this.#driver.handle({ type: 'leave', name });
    }
    const spec = { actions: actions.map(({ type }) => type), labels };
    for (const name of previousLabels === currentLabels ? this.#refusedNames : members) {
      this.#driver.handle({ type: 'join', member: { name, ...spec } });
    }
    this.#refusedNames.clear();
    for (const { line } of this.#unconfirmedSpending.values()) this.#send(line);
    // Makes `MemberHost` start its handshake with the node now.
    this.#driver.handle({ type: 'closed' });
  }

  #perform(effect: HostEffect): void {
    if (effect.type === 'send') {
      if (this.#isWelcomed) this.#send({ type: 'frame', frame: effect.frame });
    } else if ('operation' in effect) {
      const { run } = effect.operation;
      if (effect.type === 'commit' && this.#commits !== null) {
        return this.#commits.whenStored(run, () => this.#runner.perform(effect));
      }
      if (effect.type === 'prepare') this.#commits?.open(effect.operation);
      this.#runner.perform(effect);
      if (effect.type !== 'finished') return;
      this.#vetoes.delete(run);
      this.#commits?.close(run);
    } else {
      if (effect.type === 'name-taken') {
        for (const name of effect.names) this.#refusedNames.add(name);
        this.#fail(new SkeinError('name-taken', nameTakenMessage(effect.names)));
      }
      // The node has either accepted (`joined`) or refused (`name-taken`) these members.
      if ((this.#pendingJoins -= effect.names.length) <= 0) this.#starting?.resolve();
    }
  }

  #giveUp(): void {
    this.#starting?.reject(
      new SkeinError('not-running', `cannot join the mesh: ${this.#problem}`, { retryable: true }),
    );
  }

  #fail(error: Error): void {
    if (this.#starting === null) this.#onError(error);
    else this.#starting.reject(error);
  }

  /** Sends a line, batching all lines of one turn of the event loop into one write. */
  #sendBatched(line: ClientLine): void {
    const socket = this.#socket;
    if (socket?.writableCorked === 0) {
      socket.cork();
      setImmediate(() => socket.uncork());
    }
    this.#send(line);
  }

  /**
   * Waits until the node has confirmed the spending reports. A member's outcome is sent only after
   * its spending is confirmed, so this waits one more turn of the event loop for those outcomes.
   */
  async #flushSpending(): Promise<void> {
    if (
      this.#socket === null ||
      (!this.#reports.hasUnsent && this.#unconfirmedSpending.size === 0)
    ) {
      return;
    }
    const done = new AbortController();
    await Promise.race([this.#reports.idle().then(() => sleep(0)), sleep(LEAVE_MS, null, done)]);
    done.abort();
  }

  #send(line: ClientLine): void {
    if (this.#socket !== null) writeLine(this.#socket, line);
  }

  #leave(): Promise<void> {
    return (this.#leaving ??= (async (): Promise<void> => {
      clearTimeout(this.#retry);
      this.#answers.cancelAll();
      await Promise.resolve(); // yield first, since the user's `commit` may be the caller
      await this.#flushSpending();
      for (const name of this.#options.members) this.#driver.handle({ type: 'leave', name });
      this.#driver.poll();
      await this.#runner.close('its process has left the mesh');
      await this.#flushSpending();
      this.#driver.poll(); // sends the last reports
      this.#driver.close();
      const socket = this.#socket;
      if (socket === null) return;
      socket.setTimeout(LEAVE_MS, () => socket.destroy());
      await new Promise((resolve) => socket.once('close', resolve).end());
    })());
  }
}

function describeConnectError(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOENT' || code === 'ECONNREFUSED'
    ? `the fleet is not running (${errorMessage(error)})`
    : errorMessage(error);
}
