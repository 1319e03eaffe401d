/**
 * The entry point to the mesh (coordinated actions and gathers) of a running fleet or cluster node.
 * It serves the requests of the API, of clients and of handlers.
 *
 * Until it is first used it only listens on the member socket, through which other processes join.
 * It then loads `MeshNode`, which runs the actions, and `MeshAccounts`, which checks budgets and
 * records what operations spend.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  CancelledError,
  ClosedError,
  InvalidOptionError,
  type Json,
  errorMessage,
  TIMER_MS_MAX,
  sha256Hex,
} from '../../../core/kernel/index.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import type { FleetEvent } from '../types.ts';
import { type MeshClient, meshFromTransport } from './api.ts';
import type { MeshRequest } from './requests.ts';
import type { Assignment, DelegateRequest } from './gather/delegation-wire.ts';
import type { Delegations } from './gather/delegations.ts';
import { FleetGathers, type FleetGathersOptions } from './gather/gather.ts';
import type { GatherWireRequest } from './gather/gather-wire.ts';
import { writeLine } from './members/lines.ts';
import type { MeshNode, MeshNodeOptions } from './node.ts';
import { listenForMembers } from './members/socket.ts';
import { requireUpgrade } from './require-upgrade.ts';
import { answerRouting } from './routing/routing-rules.ts';
import type { TranslationRequest } from './translation-wire.ts';
import type { ActOptions } from './types.ts';
import { unlessAborted } from '../client/abort.ts';
import { operationCaller, TASK_PREFIX } from '../names.ts';
import type { ServedTokens } from '../users/methods.ts';
import type { MemberTokenCheck } from '../users/token-types.ts';
import type { MeshAccounts } from './accounts.ts';
import type { KeyRegistry, RegistryCluster } from '../keys/registry.ts';
import type { ExternalResult } from '../keys/external-result.ts';
import type { HandlerMesh, HandlerOperation } from './handler-methods.ts';

/** How long closing waits for the fleet's agents to abort the actions that they have prepared. */
const ABORT_MS = 2_000;

export interface MeshServiceOptions extends Omit<
  MeshNodeOptions,
  'checkMemberToken' | 'gatherDurably'
> {
  readonly cluster?: (FleetGathersOptions['cluster'] & RegistryCluster) | undefined;
  readonly calls: FleetGathersOptions['flow'];
  /** Receives warnings. It must not throw. */
  readonly onEvent?: ((event: FleetEvent) => void) | undefined;
}

export class MeshService implements HandlerMesh {
  readonly mesh: MeshClient;
  readonly #options: MeshServiceOptions;
  readonly #gathers: FleetGathers;
  /** The actions whose budget check is in progress, by id, so that they can be cancelled. */
  readonly #admitting = new Map<string, AbortController>();
  #node: Promise<MeshNode> | null = null;
  #accounts: Promise<MeshAccounts> | null = null;
  #registry: Promise<KeyRegistry> | null = null;
  #delegations: Promise<Delegations> | null = null;
  #stopListening: (() => void) | null = null;
  #answerToken: ServedTokens | null = null;
  #isDraining = false;
  #closing: Promise<void> | null = null;

  constructor(options: MeshServiceOptions) {
    this.#options = options;
    this.#gathers = new FleetGathers({
      agents: options.definition.agents,
      flow: options.calls,
      cluster: options.cluster,
      accounts: () => this.#openAccounts(),
      createVeto: async (task) => (await this.#ensureStarted()).guard.createVeto(task),
      rules: async () => (await this.#openRegistry()).state.routing,
      health: async () => (await this.#ensureStarted()).status(false),
      findAway: async (selection, listed) =>
        (await this.#startIfEnrolled())?.enrolment.findAway(selection, listed) ?? [],
      joined: {
        judge: async (...args) => (await this.#node)?.answerers.judge(...args),
        record: (calls) => void this.#node?.then((node) => node.answerers.record(calls)),
        list: async (...args) => (await this.#startIfEnrolled())?.answerers.list(...args) ?? [],
        declares: async (...args) => (await this.#ensureStarted()).answerers.declares(...args),
        call: async (...args) => (await this.#ensureStarted()).answerers.call(...args),
      },
    });
    this.mesh = meshFromTransport((request) => this.answer(request), this.#gathers.gather);
  }

  /**
   * Opens the member socket. If any agent takes part in coordinated actions (`acting`), it first
   * starts the `MeshNode`, which makes those agents members. Call it once this process has the
   * fleet open.
   */
  async open(answerToken: ServedTokens): Promise<void> {
    this.#answerToken = answerToken;
    const { definition, home } = this.#options;
    if (definition.agents.some(({ acting }) => acting !== undefined)) await this.#ensureStarted();
    const listening = listenForMembers(home, definition.name, (socket) => {
      this.#ensureStarted().then(
        (node) => node.accept(socket),
        (error: unknown) => {
          writeLine(socket, { type: 'error', code: 'unavailable', message: errorMessage(error) });
          socket.destroySoon();
        },
      );
    });
    // A socket that cannot be opened is only a warning, since the fleet works without it.
    this.#stopListening = await listening.catch((error: unknown) => {
      this.#options.onEvent?.({
        kind: 'mesh',
        detail: `no process can join the mesh: ${errorMessage(error)}`,
      });
      return null;
    });
    if (this.#closing !== null) this.#stopListening?.();
  }

  /**
   * Handles one request. `isHandler` marks the request of a handler, which the flow has already
   * checked against the budgets.
   */
  async answer(
    incoming: MeshRequest | GatherWireRequest | DelegateRequest,
    isHandler = false,
  ): Promise<unknown> {
    if (incoming.op === 'gather') return this.#gathers.answer(incoming);
    if ('task' in incoming) return (await this.#openDelegations()).answer(incoming);
    if (incoming.do === 'cancel' && incoming.id.startsWith(TASK_PREFIX)) {
      return (await this.#openDelegations()).cancel(incoming.id);
    }
    const { cluster } = this.#options;
    if (cluster !== undefined) await requireUpgrade(incoming, cluster.view.nodes);
    if (incoming.do === 'revoke') {
      const { resolveTarget } = await import('../keys/token-ids.ts');
      const targets = incoming.targets.map((one) =>
        resolveTarget(this.#options.definition.name, one, this.#checkMemberToken),
      );
      const [resolved, registry] = await Promise.all([Promise.all(targets), this.#openRegistry()]);
      const revoked = await registry.revoke(resolved);
      await (await this.#openAccounts()).written();
      return revoked;
    }
    if (incoming.do === 'routing') {
      const mesh = {
        registry: await this.#openRegistry(),
        agents: this.#options.definition.agents,
        members: async () => (await this.#ensureStarted()).members(),
      };
      const answer = await answerRouting(mesh, incoming.routing);
      await (await this.#openAccounts()).written();
      return answer;
    }
    const [node, accounts] = await Promise.all([this.#ensureStarted(), this.#openAccounts()]);
    if (incoming.do === 'members') {
      return incoming.outline === undefined
        ? node.members(incoming.action)
        : node.outline(incoming.action!, incoming.outline.labels);
    }
    if (incoming.do === 'public-key') return node.functions.caller.publicKey();
    if (incoming.do === 'register') {
      await node.functions.register(incoming.name, incoming.url);
      await accounts.written();
      return node.enrolment.awaitJoin(incoming.name);
    }
    if (incoming.do === 'away') return node.enrolment.findAway(incoming.selection);
    if (incoming.do === 'clear') return node.clear(incoming.type);
    if (incoming.do === 'resolve') {
      return (await import('./conflict-records.ts')).resolveByHand(
        node,
        incoming.member,
        incoming.note,
      );
    }
    if (incoming.do === 'status') return node.status();
    if (incoming.do === 'heal') {
      return (await import('./conflict-records.ts')).healByHand(node, incoming.members);
    }
    if (incoming.do === 'quarantine') return node.change(incoming.do, incoming.members);
    if (incoming.do === 'cancel') {
      this.#admitting
        .get(incoming.id)
        ?.abort(new CancelledError('the action was cancelled before it started'));
      return node.cancel(incoming.id);
    }
    if (incoming.do === 'history') return accounts.history.read();
    if (incoming.do === 'begun') return node.hasBegun(incoming.id);
    const { request, local, trace, from } = incoming;
    const { id, action } = request;
    // The id of a handler's operation encodes that handler, so no other caller may use such an id.
    if (!isHandler && operationCaller(id) !== null) {
      throw new InvalidOptionError(`act: the idempotency key ${id} is reserved for a handler`);
    }
    if (id.startsWith(TASK_PREFIX)) {
      throw new InvalidOptionError(`act: the idempotency key ${id} is reserved for a task`);
    }
    const checksBudget = !isHandler && this.#options.definition.hasBudget;
    if ((checksBudget || from !== undefined) && !node.isOpen(id)) {
      await this.#admit(id, async () => {
        // Repeating an action costs nothing, so a repeat gets its result even if the budget is
        // exhausted.
        if (checksBudget && !(await node.hasBegun(id))) {
          await accounts.admit(`the action ${action}`);
        }
        if (from !== undefined) {
          await accounts.record({ operation: id, part: 'asked', action, from }, sha256Hex(id));
        }
      });
    }
    if (this.#isDraining && !node.isOpen(request.id)) {
      throw new ClosedError('the fleet is closing and starts no more actions');
    }
    return accounts.observeAct(
      id,
      action,
      trace,
      node.act({ ...request, payload: this.#validatePayload(action, request.payload) }, local),
    );
  }

  async translation(request: TranslationRequest): Promise<null> {
    const [{ answerTranslation }, node, accounts] = await Promise.all([
      import('./translations.ts'),
      this.#ensureStarted(),
      this.#openAccounts(),
    ]);
    return answerTranslation(request, node.guard, accounts);
  }

  async assignment(key: string): Promise<Assignment | null> {
    return (await this.#openDelegations()).assignment(key);
  }

  /** Runs the action, cascade, gather or task that a handler has requested. */
  async run(operation: HandlerOperation, signal: AbortSignal): Promise<unknown> {
    const { kind, id, type, data } = operation;
    if (kind === 'gather') return this.#gathers.run(operation, signal);
    if (kind === 'delegate') {
      return (await this.#openDelegations()).handlerTasks.run(operation, signal);
    }
    if (operation.user !== undefined && (operation.options as ActOptions).keep === true) {
      throw new InvalidOptionError(
        `${kind}: an end user's message cannot keep ${type}, because members would still get it after the user is erased: keep it from a message without a user`,
      );
    }
    // Forward a `cancel` request only if the handler was cancelled. If the handler was only
    // interrupted, as by a shutdown, the action continues and the handler's next run gets its
    // result.
    const send = async (request: MeshRequest | DelegateRequest): Promise<unknown> =>
      request.op === 'mesh' && request.do === 'cancel' && !(signal.reason instanceof CancelledError)
        ? null
        : this.answer(request, true);
    const mesh = meshFromTransport(send, this.#gathers.gather, async () =>
      (await this.#openAccounts()).findExhausted(id),
    );
    const options = { ...(operation.options as object), idempotencyKey: id, signal };
    return unlessAborted<unknown>(mesh[`${kind}ByType`](type, data, options), signal);
  }

  async abort(operation: HandlerOperation): Promise<void> {
    const { kind, id } = operation;
    if (kind === 'gather') return this.#gathers.abort(operation);
    if (kind === 'delegate') return (await this.#openDelegations()).handlerTasks.abort(operation);
    const node = await this.#ensureStarted();
    for (const one of kind === 'act' ? [id] : (await import('./cascade.ts')).phaseIds(id)) {
      node.cancel(one);
    }
  }

  async acceptResult(result: ExternalResult): Promise<void> {
    const [{ acceptResult }, registry, accounts] = await Promise.all([
      import('../keys/signed-results.ts'),
      this.#openRegistry(),
      this.#openAccounts(),
    ]);
    return acceptResult(registry, accounts, this.#options.cluster?.name, result);
  }

  /** Starts no more operations, and waits for those that were started here. */
  async drain(timeoutMs: number): Promise<void> {
    this.#isDraining = true;
    await Promise.all([
      this.#gathers.close(),
      waitAtMost(
        timeoutMs,
        this.#node?.then((node) => node.idle()),
      ),
    ]);
    await (await this.#accounts)?.written();
  }

  /** Closes the mesh. Call it while the flow is still open. */
  close(): Promise<void> {
    return (this.#closing ??= (async (): Promise<void> => {
      await this.#gathers.close();
      this.#stopListening?.();
      const node = await this.#node?.catch(() => null);
      await waitAtMost(ABORT_MS, (await node?.close())?.aborted);
      await (await this.#accounts)?.close();
      await (await this.#registry?.catch(() => null))?.close();
    })());
  }

  /** Runs what must precede a new action, which can be cancelled meanwhile. */
  async #admit(id: string, prepare: () => Promise<void>): Promise<void> {
    const cancelled = this.#admitting.get(id) ?? new AbortController();
    this.#admitting.set(id, cancelled);
    try {
      await prepare();
      cancelled.signal.throwIfAborted();
    } finally {
      this.#admitting.delete(id);
    }
  }

  #openAccounts(): Promise<MeshAccounts> {
    const { definition, calls } = this.#options;
    return (this.#accounts ??= import('./accounts.ts').then(
      ({ MeshAccounts }) => new MeshAccounts(definition, calls, this.#warn, this.#options),
    ));
  }

  #openDelegations(): Promise<Delegations> {
    return (this.#delegations ??= import('./gather/delegations.ts').then(
      ({ Delegations }) =>
        new Delegations({
          gathers: this.#gathers,
          flow: this.#options.calls,
          store: async (id, records) => (await this.#ensureStarted()).storeParts(id, records),
          cluster: this.#options.cluster,
        }),
    ));
  }

  #openRegistry(): Promise<KeyRegistry> {
    const open = async (): Promise<KeyRegistry> => {
      const [{ KeyRegistry }, accounts] = await Promise.all([
        import('../keys/registry.ts'),
        this.#openAccounts(),
      ]);
      if (this.#closing !== null) {
        throw new ClosedError(`the fleet ${this.#options.definition.name} is closed`);
      }
      const registry = await KeyRegistry.open({
        ...this.#options,
        record: accounts.record.bind(accounts),
      });
      registry.onCalibration = (calibration): void => {
        this.#gathers.calibrate(calibration);
        // A node that failed to start has no times.
        void this.#node?.then((node) => node.calibrate(calibration)).catch(() => {});
      };
      return registry;
    };
    return (this.#registry ??= open().catch((error: unknown) => {
      this.#registry = null;
      throw error;
    }));
  }

  /** `open` has set `#answerToken` before any connection or request arrives. */
  readonly #checkMemberToken = async (token: string): Promise<MemberTokenCheck> =>
    this.#answerToken!({ op: 'check-member-token', token });

  readonly #warn = (detail: string): void => {
    const { onEvent } = this.#options;
    if (onEvent === undefined) process.emitWarning(detail, 'SkeinWarning');
    else onEvent({ kind: 'mesh', detail });
  };

  #validatePayload(type: string, payload: Json): Json {
    const contract = this.#options.definition.agents
      .flatMap(({ plan }) => plan.actions ?? [])
      .find((one) => one.type === type);
    return contract === undefined || contract.check(payload)
      ? payload
      : acceptPayload(payload, type, contract);
  }

  /** A fleet that has enrolled nobody need not start its mesh for a gather. */
  async #startIfEnrolled(): Promise<MeshNode | null> {
    if (this.#node !== null || this.#closing !== null) return this.#node;
    const registry = await this.#openRegistry();
    await registry.refresh().catch(() => {}); // in an outage, the last reading has to do
    return registry.state.names.size === 0 ? this.#node : this.#ensureStarted();
  }

  async #ensureStarted(): Promise<MeshNode> {
    if (this.#closing !== null) {
      throw new ClosedError(`the fleet ${this.#options.definition.name} is closed`);
    }
    return (this.#node ??= this.#start().catch((error: unknown) => {
      this.#node = null;
      throw error;
    }));
  }

  async #start(): Promise<MeshNode> {
    const accounts = await this.#openAccounts();
    const gatherDurably = this.#gathers.run.bind(this.#gathers);
    const options = { ...this.#options, checkMemberToken: this.#checkMemberToken, gatherDurably };
    const node = new (await import('./node.ts')).MeshNode(
      options,
      this.#warn,
      accounts,
      await this.#openRegistry(),
    );
    accounts.onOverspent = (id, reason) => node.stop(id, reason);
    try {
      await node.start();
      accounts.history.watch(async () =>
        options.link?.isRoot() === false ? null : node.status(false),
      );
      return node;
    } catch (error) {
      await node.close();
      throw error;
    }
  }
}

/** Waits until `work` has settled or `ms` have passed. It never rejects. */
async function waitAtMost(ms: number, work: Promise<unknown> | undefined): Promise<void> {
  if (work === undefined) return;
  const ended = new AbortController();
  await Promise.race([
    work,
    sleep(Math.min(ms, TIMER_MS_MAX), null, { signal: ended.signal }),
  ]).catch(() => {});
  ended.abort();
}
