/**
 * Runs the gathers (scatter-gather requests) of a fleet's process. A gather's *targets* are the
 * fleet's agents, the members that have joined this process with `joinMesh`, and the members that
 * have joined other nodes.
 *
 * It also serves *sessions*. A client or another node that runs a gather opens a session here, and
 * calls this process's targets through it.
 */
import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import {
  CancelledError,
  ClosedError,
  getField,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import type { Agent } from '../../engine/index.ts';
import { acceptPayload } from '../../engine/storage/payloads.ts';
import type {
  GatherOptions,
  GatherRequest,
  GatherResult,
  GatherTarget,
  GatherTargets,
} from '../../../../platform/gather-types.ts';
import type { ClusterNode } from '../../cluster/types.ts';
import { decodeError, type FleetAnswer } from '../../client/wire.ts';
import type { Answerers } from './answerers.ts';
import type { AgentCalls, DurableGather } from './gather-agents.ts';
import type { ChoiceSource } from './gather-choice.ts';
import { Cleanups } from '../cleanups.ts';
import { acceptAnswer, acceptorFor, type ChoosingGather, gatherFrom } from './gather-method.ts';
import type { GatherSession } from './gather-session.ts';
import type { GatherWireRequest, OpenedSession } from './gather-wire.ts';
import type { MeshAccounts } from '../accounts.ts';
import { gatheredContracts, type HandlerOperation } from '../handler-methods.ts';
import type { HandlerGatherOptions, MeshMember } from '../types.ts';
import { startGather } from './gather-engine.ts';
import { activeTrace } from '../../../../platform/tracing/spans.ts';
import type { Enrolment } from '../members/enrolment.ts';
import { pickScope } from '../requests.ts';
import { exclusionsFor, memberWithHours } from '../routing/routing-rules.ts';
import type { Calibration, RoutingRules } from '../routing/routing-types.ts';
import type { MeshHealth } from '../core/index.ts';

export interface FleetGathersOptions {
  readonly agents: readonly Agent[];
  readonly flow: Promise<AgentCalls>;
  /** The members that have joined through this process. */
  readonly joined: Answerers;
  readonly createVeto: ChoiceSource['createVeto'];
  readonly findAway: Enrolment['findAway'];
  readonly rules: () => Promise<RoutingRules>;
  readonly health: () => Promise<MeshHealth>;
  readonly accounts: () => Promise<MeshAccounts>;
  readonly cluster?:
    | Pick<ClusterNode, 'name' | 'fleet' | 'session' | 'nodes' | 'ask' | 'database' | 'cipher'>
    | undefined;
}

export class FleetGathers {
  readonly gather: ChoosingGather;
  readonly #options: FleetGathersOptions;
  readonly #closed = new AbortController();
  readonly #cleanups = new Cleanups();
  /**
   * The sessions that are being opened, by request id. A repeated request shares the one in
   * progress.
   */
  readonly #opening = new Map<string, Promise<OpenedSession>>();
  readonly #sessions = new Map<string, GatherSession>();
  #taskRanks: ChoiceSource['taskRanks'] | undefined;
  readonly #recorded = async (id: string): Promise<void> =>
    (await this.#options.accounts()).confirm(id);

  constructor(options: FleetGathersOptions) {
    this.#options = options;
    setMaxListeners(0, this.#closed.signal);
    this.gather = gatherFrom(
      (request, ended) => this.#targets(request, false, ended),
      this.#recorded,
      this.#closed.signal,
    );
  }

  async answer(request: GatherWireRequest): Promise<unknown> {
    const { cluster } = this.#options;
    if (request.do === 'open') {
      const key = `${request.request.id} ${request.isLocal}`;
      if (!this.#opening.has(key)) {
        this.#opening.set(
          key,
          this.#open(request.request, request.isLocal).finally(() => this.#opening.delete(key)),
        );
      }
      const opened = await this.#opening.get(key)!;
      return (await import('./gather-packing.ts')).packSession(opened, request.packing);
    }
    // A client of a cluster may switch nodes at any time, so forward the request to the node that
    // has the session.
    if (cluster !== undefined && request.node !== null && request.node !== cluster.name) {
      return this.#askNode(request.node, request, this.#closed.signal);
    }
    const session = this.#sessions.get(request.session);
    if (session === undefined) throw sessionLostError(request.node);
    const answer = await session.answer(request);
    if (request.do === 'close') await (await this.#options.accounts()).written();
    return answer;
  }

  /**
   * Runs a gather that a handler has started with `ctx.gather`. Its `agreeOn` is the name of a
   * field of the answer, or `.` for the whole answer.
   */
  run(
    operation: HandlerOperation,
    signal: AbortSignal,
    fields?: Pick<GatherRequest, 'waitsForShift'>,
  ): Promise<unknown> {
    const { id, type, data } = operation;
    const { agreeOn: field, ...options } = operation.options as HandlerGatherOptions;
    const closed = this.#closed.signal;
    const agreeOn = (answer: unknown): unknown =>
      field === '.' ? answer : getField(answer, field!);
    const contract = gatheredContracts.get(`${operation.agent} ${type}`);
    const resultHash = contract?.resultHash;
    return startGather(
      {
        request: () => ({
          id,
          type,
          data,
          ...fields,
          trace: activeTrace(),
          ...(resultHash !== undefined && { resultHash }),
        }),
        source: (request, ended) =>
          this.#targets(request, false, ended, this.#durable(operation, signal)),
        accept: acceptorFor(contract),
        closed,
        recorded: this.#recorded,
      },
      { ...options, signal, ...(field && { agreeOn }) },
    );
  }

  /**
   * Runs a gather whose `choice` is one member, which is called only after `onChosen` has resolved.
   * A handler's has `operation`.
   */
  runOne(
    request: GatherRequest,
    options: GatherOptions,
    onChosen: (target: GatherTarget) => Promise<void>,
    operation?: HandlerOperation,
  ): Promise<GatherResult> {
    const durable = operation && this.#durable(operation, options.signal!);
    const source = async (admitted: GatherRequest, ended: AbortSignal): Promise<GatherTargets> => {
      const targets = await this.#targets(admitted, false, ended, durable);
      ended.throwIfAborted();
      await onChosen(targets[0]!);
      return targets;
    };
    const accept = (answer: unknown, member: string): unknown =>
      acceptAnswer(answer, member, undefined);
    return startGather(
      {
        request: () => request,
        source,
        accept,
        closed: this.#closed.signal,
        recorded: this.#recorded,
      },
      options,
    );
  }

  /**
   * Cancels the messages that a handler's gather has sent to agents. Each agent gets at most two:
   * the first call (0), and a duplicate (1) that is sent if the answer is slow (hedging).
   */
  async abort({ id, type }: HandlerOperation): Promise<void> {
    const [{ callName }, flow] = await Promise.all([
      import('./gather-agents.ts'),
      this.#options.flow,
    ]);
    const offering = this.#options.agents.filter(({ offers }) =>
      offers.some((one) => one.type === type),
    );
    await Promise.all(
      offering.flatMap(({ plan }) =>
        [0, 1].map((call) => flow.cancel(callName(id, plan.name, call))),
      ),
    );
  }

  calibrate({ names }: Calibration): void {
    this.#taskRanks?.calibrate(names);
  }

  /**
   * Cancels all gathers. Call it while the flow is still open, because a call that is not cancelled
   * would resume at the next start.
   */
  close(): Promise<void> {
    this.#closed.abort(new ClosedError('the fleet is closed'));
    for (const session of this.#sessions.values()) session.close();
    return this.#cleanups.idle();
  }

  #durable(operation: HandlerOperation, signal: AbortSignal): DurableGather {
    const closed = this.#closed.signal;
    return {
      ...operation,
      isInterrupted: () =>
        closed.aborted || (signal.aborted && !(signal.reason instanceof CancelledError)),
    };
  }

  async #open(request: GatherRequest, isLocal: boolean): Promise<OpenedSession> {
    const session = randomUUID();
    const ended = new AbortController();
    const { GatherSession } = await import('./gather-session.ts');
    const targets = await this.#targets(request, isLocal, ended.signal);
    this.#closed.signal.throwIfAborted();
    const { away } = targets;
    if (targets.length + (away?.length ?? 0) === 0) return null;
    this.#sessions.set(session, new GatherSession(targets, ended));
    ended.signal.addEventListener('abort', () => this.#sessions.delete(session));
    const members = targets.map(
      ({ name, node, labels, idempotent, isPerson, untilShiftMs, rank, refusal }) => ({
        name,
        node,
        labels,
        idempotent,
        isPerson,
        untilShiftMs,
        rank,
        refusal,
      }),
    );
    return {
      address: { session, node: this.#options.cluster?.name ?? null },
      members,
      ...(away && { away }),
    };
  }

  /**
   * Lists the targets of a gather, wrapped by `accounts` so that their calls are recorded.
   * - `isLocal` is set when another node runs the gather. Only the members that have joined this
   *   process are then listed.
   * - `durable` is present if a handler started the gather.
   *
   * If neither applies, the fleet's budget is checked first.
   */
  async #targets(
    original: GatherRequest,
    isLocal: boolean,
    ended: AbortSignal,
    durable?: DurableGather,
  ): Promise<GatherTargets> {
    const { agents, joined } = this.#options;
    const { type } = original;
    const offering = agents.filter(({ offers }) => offers.some((one) => one.type === type));
    const contract = offering[0]?.offers.find((one) => one.type === type);
    const request =
      contract === undefined
        ? original
        : { ...original, data: acceptPayload(original.data, type, contract) };
    const [{ agentTarget }, { checkAdmission, joinedTargets }, accounts, rules] = await Promise.all(
      [
        import('./gather-agents.ts'),
        import('./gather-members.ts'),
        this.#options.accounts(),
        this.#options.rules(),
      ],
    );
    if (!isLocal && durable === undefined) await accounts.admit(`the gather ${type}`);
    const { choice } = request;
    const findExclusion = exclusionsFor(rules, request);
    const isIncluded = (member: MeshMember): boolean =>
      findExclusion === null || findExclusion(member) === null;
    const included: Answerers = {
      ...joined,
      list: async (...args) => (await joined.list(...args)).filter(isIncluded),
    };
    const choosing = choice && {
      ...(await import('./gather-choice.ts')),
      source: {
        request,
        choice,
        ended,
        findExclusion,
        createVeto: this.#options.createVeto,
        taskRanks: await this.#loadTaskRanks(),
      },
    };
    const toTargets = (answerers: Answerers): Promise<GatherTarget[]> =>
      joinedTargets(answerers, accounts, request, contract, ended);
    const [flow, joinedMembers, remoteMembers] = await Promise.all([
      this.#options.flow,
      choosing?.chooseJoined(choosing.source, joined, toTargets) ?? toTargets(included),
      isLocal ? [] : this.#targetsOnOtherNodes(request, ended),
    ]);
    if (isLocal) return joinedMembers;
    const agentTargets = offering.map((agent) => {
      const member = memberWithHours(agent, rules);
      return [
        member,
        agentTarget(
          agent,
          flow,
          request,
          member.onCall?.nextShiftAt ?? null,
          this.#cleanups,
          durable,
        ),
      ] as const;
    });
    const listed = [...joinedMembers, ...remoteMembers];
    const targets = (await choosing
      ?.chooseTargets(choosing.source, agentTargets, () => flow.status(), listed)
      .catch((error: unknown) => accounts.recordRefusal(request, error))) ?? [
      ...agentTargets.flatMap(([member, target]) => (isIncluded(member) ? [target] : [])),
      ...listed,
    ];
    // While the mesh is degraded, it admits only gathers that are important or small enough.
    if (request.admission !== undefined) {
      await checkAdmission(request, targets, await this.#options.health());
    }
    // A task is for any one member, and a broadcast finds the absent members of its gather and its
    // action together.
    if (choice !== undefined && (choice.isTask === true || choice.count === undefined)) {
      return accounts.observeGather(request, targets, ended);
    }
    const capability = choice?.capability;
    const selection = {
      ...pickScope(choice ?? request.scope ?? {}),
      offer: type,
      ...(capability !== undefined && { capability }),
    };
    const away = await this.#options.findAway(
      selection,
      choice === undefined && findExclusion === null ? listed : undefined,
    );
    const onVerdict = (reached: boolean): void =>
      accounts.history.add({ operations: 1, reached: Number(reached) });
    return Object.assign(accounts.observeGather(request, targets, ended), {
      away,
      ...(choice === undefined && { onVerdict }),
    });
  }

  async #loadTaskRanks(): Promise<ChoiceSource['taskRanks']> {
    const { TaskRanks } = await import('./task-ranks.ts');
    return (this.#taskRanks ??= new TaskRanks());
  }

  async #targetsOnOtherNodes(request: GatherRequest, ended: AbortSignal): Promise<GatherTarget[]> {
    const { cluster } = this.#options;
    if (cluster === undefined) return [];
    setMaxListeners(0, ended);
    const live = async (): Promise<string[]> =>
      (await cluster.nodes())
        .filter(({ name, state }) => name !== cluster.name && state !== 'dead')
        .map(({ name }) => name);
    const { remoteTargets } = await import('./gather-remote.ts');
    const lists = (await live()).map((node) =>
      remoteTargets(
        (asked, signal) => this.#askNode(node, asked, signal),
        request,
        node,
        ended,
        this.#cleanups,
      ).catch(async (error: unknown) => {
        // Skip a node only if it serves no members or has died. A quorum can be a share of all
        // members, so silently leaving out a live node's members would lower it.
        const servesNoMembers =
          error instanceof SkeinError && ['lost', 'closed'].includes(error.code);
        if (servesNoMembers || (!ended.aborted && !(await live()).includes(node))) return [];
        throw error;
      }),
    );
    return (await Promise.all(lists)).flat();
  }

  /** Sends a request to another node, and waits for as long as that node has its lease. */
  async #askNode(node: string, request: GatherWireRequest, signal: AbortSignal): Promise<unknown> {
    for (;;) {
      const reply = await this.#options.cluster!.ask(
        { node },
        { verb: 'fleet', request },
        { timeoutMs: Infinity, signal },
      );
      if (!reply.ok) throw sessionLostError(node); // the node is starting or stopping
      const answer = reply as unknown as FleetAnswer;
      if ('value' in answer) return answer.value;
      if ('error' in answer) throw decodeError(answer.error);
    }
  }
}

function sessionLostError(node: string | null): SkeinError {
  const where = node === null ? 'the fleet' : `the node ${node}`;
  return new SkeinError(
    'lost',
    `the call was lost: ${where} has stopped or restarted, or has not heard from the caller`,
  );
}
