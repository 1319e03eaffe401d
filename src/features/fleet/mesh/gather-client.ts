/**
 * The calling side of a gather whose members are in another process. It opens a *session* there, which holds the gather's state,
 * then sends the calls in batches and polls for their outcomes. `gather-wire.ts` defines the protocol.
 */
import { SkeinError } from '../../../core/kernel/index.ts';
import type { GatherRequest, GatherTarget } from '../../../platform/gather-types.ts';
import { gatherFrom, type ChoosingGather } from './gather-method.ts';
import type { CallOutcome, GatherExchange, OpenedSession, SessionAddress, SessionRequest } from './gather-wire.ts';

const CLEANUP_MS = 5_000;

/**
 * Implements `mesh.gather` for a fleet in another process. `idle` resolves once the sessions of all finished gathers have been
 * closed.
 */
export function gatherThrough(connection: { request: GatherExchange }): ChoosingGather & { idle(): Promise<void> } {
  const cleanups = new Cleanups();
  const exchange: GatherExchange = (request, signal) => connection.request(request, signal);
  const gather = gatherFrom(
    (request, ended) => remoteTargets(exchange, request, false, ended, cleanups),
    () => cleanups.idle(),
  );
  return Object.assign(gather, { idle: () => cleanups.idle() });
}

/** Tracks background work that continues after a gather has returned, such as cancelling its calls. */
export class Cleanups {
  readonly #running = new Set<Promise<unknown>>();

  add(work: Promise<unknown>): void {
    const done: Promise<unknown> = work.catch(() => {}).then(() => this.#running.delete(done));
    this.#running.add(done);
  }

  /** Waits for the tracked work, for at most `CLEANUP_MS`. */
  async idle(): Promise<void> {
    const timeout = Promise.withResolvers<void>();
    const timer = setTimeout(timeout.resolve, CLEANUP_MS);
    await Promise.race([Promise.all(this.#running), timeout.promise]);
    clearTimeout(timer);
  }
}

/**
 * Opens a session, and returns its members as targets that the gather can call. With `isLocal`, the other process lists only the
 * members that have joined it directly, and not the fleet's agents or the members of other nodes. `ended` is aborted when the
 * gather ends.
 */
export async function remoteTargets(
  exchange: GatherExchange,
  request: GatherRequest,
  isLocal: boolean,
  ended: AbortSignal,
  cleanups: Cleanups,
): Promise<GatherTarget[]> {
  const opened = (await exchange({ op: 'gather', do: 'open', request, isLocal }, ended)) as OpenedSession;
  if (opened === null || ended.aborted) return []; // an unused session expires by itself
  const session = new RemoteSession(exchange, opened.address, ended);
  ended.addEventListener('abort', () => cleanups.add(session.close()));
  // An earlier release ignores the choice, and lists every member.
  if (!isLocal && request.choice !== undefined && opened.members.some(({ rank }) => rank === undefined))
    throw new SkeinError('unsupported', 'the fleet runs a version of Skein that does not support this request');
  return opened.members.map((member, index) => ({
    ...member,
    call: (signal) => session.call(index, signal),
    onInvalid: () => void session.invalid.push(index),
  }));
}

class RemoteSession {
  /** The indexes of the members whose answers were invalid. */
  readonly invalid: number[] = [];
  readonly #exchange: GatherExchange;
  readonly #address: SessionAddress;
  readonly #ended: AbortSignal;
  /** The calls in flight, by call number. */
  readonly #openCalls = new Map<number, PromiseWithResolvers<unknown>>();
  /** The calls (as member indexes) and the aborts (as call numbers) that are not sent yet. */
  #calls: number[] = [];
  #aborts: number[] = [];
  #nextCallNumber = 0;
  #isWriting = false;
  #isReading = false;
  #outcomesRead = 0;

  constructor(exchange: GatherExchange, address: SessionAddress, ended: AbortSignal) {
    this.#exchange = exchange;
    this.#address = address;
    this.#ended = ended;
  }

  call(member: number, signal: AbortSignal): Promise<unknown> {
    const [number, call] = [this.#nextCallNumber++, Promise.withResolvers<unknown>()];
    this.#openCalls.set(number, call);
    this.#calls.push(member);
    signal.addEventListener('abort', () => {
      this.#openCalls.delete(number);
      this.#aborts.push(number);
      this.#wake();
    });
    this.#wake();
    return call.promise;
  }

  close(): Promise<unknown> {
    return this.#request({ do: 'close', invalid: this.invalid }, AbortSignal.timeout(CLEANUP_MS));
  }

  #wake(): void {
    if (this.#ended.aborted) return;
    if (!this.#isWriting) void this.#write();
    if (!this.#isReading) void this.#read();
  }

  async #write(): Promise<void> {
    this.#isWriting = true;
    try {
      await Promise.resolve(); // lets the other calls of this tick join the batch
      while (this.#calls.length + this.#aborts.length > 0) {
        const batch = { first: this.#nextCallNumber - this.#calls.length, calls: this.#calls, aborts: this.#aborts };
        [this.#calls, this.#aborts] = [[], []];
        await this.#request({ do: 'call', ...batch }, this.#ended);
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#isWriting = false;
  }

  async #read(): Promise<void> {
    this.#isReading = true;
    try {
      while (this.#openCalls.size > 0) {
        const outcomes = (await this.#request({ do: 'read', after: this.#outcomesRead }, this.#ended)) as readonly CallOutcome[];
        this.#outcomesRead += outcomes.length;
        for (const outcome of outcomes) {
          const call = this.#openCalls.get(outcome.call);
          this.#openCalls.delete(outcome.call);
          if ('error' in outcome) call?.reject(new Error(outcome.error));
          else call?.resolve(outcome.value);
        }
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#isReading = false;
  }

  #fail(error: unknown): void {
    for (const { reject } of this.#openCalls.values()) reject(error);
    this.#openCalls.clear();
  }

  #request(request: SessionRequest, signal: AbortSignal): Promise<unknown> {
    return this.#exchange({ op: 'gather', ...this.#address, ...request }, signal);
  }
}
