/** The mesh of a running fleet or node. Until something uses it, it is only a listening socket: the rest is loaded on first use. */
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, type Json, messageOf, TIMER_MS_MAX } from '../../../core/kernel/index.ts';
import { acceptPayload } from '../../flow/payloads.ts';
import type { FleetEvent } from '../types.ts';
import { type MeshRequest, meshOver } from './api.ts';
import { FleetGathers, type FleetGathersOptions } from './gather.ts';
import type { GatherWireRequest } from './gather-wire.ts';
import { writeLine } from './lines.ts';
import type { MeshNode, MeshNodeOptions } from './node.ts';
import { listenForMembers } from './socket.ts';
import type { FleetMesh } from './types.ts';

/** How long closing waits for the `abort` of the fleet's agents. */
const ABORT_MS = 2_000;

export interface MeshServiceOptions extends MeshNodeOptions, Pick<FleetGathersOptions, 'cluster'> {
  readonly calls: FleetGathersOptions['flow'];
  /** Must not throw. */
  readonly onEvent?: ((event: FleetEvent) => void) | undefined;
}

export class MeshService {
  readonly mesh: FleetMesh;
  readonly #options: MeshServiceOptions;
  readonly #gathers: FleetGathers;
  #node: Promise<MeshNode> | null = null;
  #stopListening: (() => void) | null = null;
  #isDraining = false;
  #closing: Promise<void> | null = null;

  constructor(options: MeshServiceOptions) {
    this.#options = options;
    this.#gathers = new FleetGathers({
      agents: options.definition.agents,
      flow: options.calls,
      cluster: options.cluster,
      joined: {
        list: async (...asked) => (await this.#node)?.answerers.list(...asked) ?? [],
        call: async (...asked) => (await this.#started()).answerers.call(...asked),
      },
    });
    this.mesh = meshOver((request) => this.answer(request), this.#gathers.gather);
  }

  /** Call it once this process has the fleet open. */
  async open(): Promise<void> {
    const { definition, home } = this.#options;
    if (definition.agents.some(({ acting }) => acting !== undefined)) await this.#started();
    const listening = listenForMembers(home, definition.name, (socket) => {
      this.#started().then(
        (node) => node.accept(socket),
        (error: unknown) => {
          writeLine(socket, { type: 'error', code: 'unavailable', message: messageOf(error) });
          socket.destroySoon();
        },
      );
    });
    // As with its command socket, a fleet works without.
    this.#stopListening = await listening.catch((error: unknown) => {
      this.#options.onEvent?.({ kind: 'mesh', detail: `no process can join the mesh: ${messageOf(error)}` });
      return null;
    });
    if (this.#closing !== null) this.#stopListening?.();
  }

  async answer(asked: MeshRequest | GatherWireRequest): Promise<unknown> {
    if (asked.op === 'gather') return this.#gathers.answer(asked);
    const node = await this.#started();
    if (asked.do === 'members') return node.members();
    if (asked.do === 'heal') return node.heal(asked.members);
    if (asked.do === 'cancel') return node.cancel(asked.id);
    const { request, local } = asked;
    if (this.#isDraining && !node.isOpen(request.id)) throw new ClosedError('the fleet is closing and starts no more actions');
    return node.act({ ...request, payload: this.#validated(request.action, request.payload) }, local);
  }

  /** Starts no more operations, and waits for those that were started here. */
  async drain(timeoutMs: number): Promise<void> {
    this.#isDraining = true;
    await Promise.all([
      this.#gathers.close(),
      within(
        timeoutMs,
        this.#node?.then((node) => node.idle()),
      ),
    ]);
  }

  /** Call it while the flow is still open. */
  close(): Promise<void> {
    return (this.#closing ??= (async (): Promise<void> => {
      await this.#gathers.close();
      this.#stopListening?.();
      const node = await this.#node?.catch(() => null);
      await within(ABORT_MS, (await node?.close())?.aborted);
    })());
  }

  #validated(type: string, payload: Json): Json {
    const contract = this.#options.definition.agents.flatMap(({ plan }) => plan.actions ?? []).find((one) => one.type === type);
    return contract === undefined || contract.check(payload) ? payload : acceptPayload(payload, type, contract);
  }

  async #started(): Promise<MeshNode> {
    if (this.#closing !== null) throw new ClosedError(`the fleet ${this.#options.definition.name} is closed`);
    return (this.#node ??= this.#start().catch((error: unknown) => {
      this.#node = null;
      throw error;
    }));
  }

  async #start(): Promise<MeshNode> {
    const { onEvent } = this.#options;
    const warn = (detail: string): void =>
      onEvent === undefined ? process.emitWarning(detail, 'SkeinWarning') : onEvent({ kind: 'mesh', detail });
    const node = new (await import('./node.ts')).MeshNode(this.#options, warn);
    try {
      await node.start();
      return node;
    } catch (error) {
      await node.close();
      throw error;
    }
  }
}

/** Waits until the work has ended in any way, or the time is up. */
async function within(ms: number, work: Promise<unknown> | undefined): Promise<void> {
  if (work === undefined) return;
  const ended = new AbortController();
  await Promise.race([work, sleep(Math.min(ms, TIMER_MS_MAX), null, { signal: ended.signal })]).catch(() => {});
  ended.abort();
}
