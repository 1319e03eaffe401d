/**
 * Stands in for one function member as a client of the member protocol. It turns the node's lines
 * into requests, and holds what the function cannot: what it has prepared, the decision until
 * shortly before the target time, and its latency and clock offset.
 */
import { setMaxListeners } from 'node:events';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { FUNCTION_MS_MAX, oneWayDelays, type RemotePath } from '../core/index.ts';
import { withTimeLimit } from '../../client/abort.ts';
import { Slots } from '../../client/connection.ts';
import type { FunctionEndpoint } from '../../keys/key-rows.ts';
import type { FunctionReply, FunctionStep } from '../../remote/function-wire.ts';
import { truncateReason } from '../action-runner.ts';
import type { Sector } from '../sector.ts';
import type { FunctionCaller } from './function-calls.ts';
import type { FunctionRequests } from './function-requests.ts';
import type { RemotePeer } from './line-host.ts';
import { readLines, writeLine } from './lines.ts';
import { type AskLine, type NodeLine, parseClientLine } from './member-lines.ts';

const REQUESTS_MAX = 64;
const REQUEST_MS_MAX = 300_000;
const ROUND_TRIPS_KEPT = 8;
/** Allowed in addition to the slowest recent round trip, for a new connection or instance. */
const JITTER_MS = 100;
/** How much earlier than necessary a decision is sent. A halt cannot recall it. */
const EARLY_MS = 500;

/** What the relays of a node share. */
export interface RelayHost {
  readonly sector: Sector;
  readonly caller: FunctionCaller;
  readonly requests: FunctionRequests;
  openRuns: number;
  /** Notes for how long a member may act without hearing of a halt. */
  noteLease(leaseMs: number): void;
}

/** `decision` resolves with the target time, or with anything once `aborted` is. */
interface OpenRun {
  readonly decision: PromiseWithResolvers<number>;
  readonly aborted: AbortController;
}

export class FunctionRelay implements RemotePeer {
  /** Resolves once the member has joined, or cannot. */
  readonly joined: Promise<void>;
  readonly #host: RelayHost;
  readonly #name: string;
  readonly #url: string;
  readonly #socket: Duplex;
  readonly #slots = new Slots(REQUESTS_MAX);
  readonly #closed = new AbortController();
  readonly #runs = new Map<string, OpenRun>();
  readonly #cancels = new Map<number, () => void>();
  readonly #roundTripsMs: number[];
  #offsetMs = 0;
  #onPath: (path: RemotePath) => void = () => {};

  constructor(
    host: RelayHost,
    name: string,
    { url, roundTripMs }: FunctionEndpoint,
    socket: Duplex,
  ) {
    this.#host = host;
    this.#name = name;
    this.#url = url;
    this.#socket = socket;
    this.#roundTripsMs = [roundTripMs];
    setMaxListeners(0, this.#closed.signal);
    this.joined = new Promise((resolve) => {
      readLines(socket, (text) => {
        resolve();
        if (text !== null) this.#receive(JSON.parse(text) as NodeLine);
      });
      socket.once('close', () => {
        resolve();
        this.#closed.abort();
        for (const run of this.#runs.keys()) this.#abort(run);
        for (const cancel of this.#cancels.values()) cancel();
      });
    });
  }

  reportPathTo(listener: (path: RemotePath) => void): void {
    this.#onPath = listener;
    listener(this.#path());
  }

  #path(): RemotePath {
    const { delayMs } = oneWayDelays(this.#roundTripsMs);
    const slowDelayMs = Math.max(...this.#roundTripsMs) + JITTER_MS;
    return {
      delayMs,
      slowDelayMs,
      offsetMs: this.#offsetMs,
      boundMs: this.#roundTripsMs.at(-1)!,
      isFunction: true,
    };
  }

  #receive(line: NodeLine): void {
    if (line.type === 'prepare') void this.#act(line);
    if (line.type === 'commit') this.#runs.get(line.run)?.decision.resolve(line.at);
    if (line.type === 'abort') this.#abort(line.run);
    if (line.type === 'ask') for (const { call } of line.calls) void this.#ask(line, call);
    if (line.type === 'cancel') this.#cancels.get(line.call)?.();
    if (line.type === 'error') this.#warn('cannot join', line.message);
  }

  #abort(run: string): void {
    this.#runs.get(run)?.aborted.abort();
    this.#runs.get(run)?.decision.resolve(0);
  }

  async #act({
    run,
    id,
    contract,
    payload,
    at: plannedAt,
  }: Extract<NodeLine, { type: 'prepare' }>): Promise<void> {
    const open = { decision: Promise.withResolvers<number>(), aborted: new AbortController() };
    const { signal } = open.aborted;
    const report = (line: object): void => this.#send({ ...line, run, member: this.#name });
    let step: FunctionStep = {
      type: 'prepare',
      id,
      contract,
      payload,
      at: plannedAt && plannedAt + this.#offsetMs,
    };
    this.#runs.set(run, open);
    this.#host.openRuns += 1;
    try {
      const vote = await this.#call(step, signal);
      if (vote !== null) report(vote.line);
      if (vote?.line.type !== 'prepared') return;
      const at = await open.decision.promise;
      const queueMs = Math.min(
        (this.#host.openRuns - 1) * FUNCTION_MS_MAX,
        Math.max(0, at - this.#host.sector.clock()),
      );
      const leadMs = this.#path().slowDelayMs + EARLY_MS + queueMs;
      await sleep(Math.max(0, at - leadMs - this.#host.sector.clock()), null, { signal }).catch(
        () => {},
      );
      const offsetMs = this.#offsetMs;
      step = { ...step, type: 'commit', prepared: vote.prepared };
      if (!signal.aborted) this.#host.noteLease(Math.ceil(leadMs / 1000) * 1000);
      const outcome = await this.#call({ ...step, at: at + offsetMs }, signal);
      const line = outcome?.line ?? { type: 'aborted' };
      report(typeof line['at'] === 'number' ? { ...line, at: line['at'] - offsetMs } : line);
      if (line.type === 'committed' || line.type === 'failed') return;
      step = { ...step, type: 'abort' };
      const released = await this.#call(step, this.#closed.signal);
      if (released?.line.type === 'failed') throw new Error(String(released.line['error']));
    } catch (error) {
      // A commit without a reply may have happened. Reporting nothing makes its outcome `unknown`.
      if (step.type === 'prepare') report({ type: 'failed', error: errorMessage(error) });
      else this.#warn(`did not confirm the ${step.type} of ${id}`, errorMessage(error));
    } finally {
      this.#runs.delete(run);
      this.#host.openRuns -= 1;
    }
  }

  async #ask({ id, contract, payload }: AskLine, call: number): Promise<void> {
    const unneeded = new AbortController();
    const halted = new AbortController();
    // A request that is merely unneeded runs to its end, because only its response says what it has
    // cost.
    this.#cancels.set(call, () => {
      unneeded.abort();
      if (
        this.#closed.signal.aborted ||
        this.#host.sector.guard.createVeto({ id, type: contract, payload })(this.#name) !== null
      ) {
        halted.abort();
      }
    });
    try {
      const reply = await this.#call(
        { type: 'ask', id, contract, payload },
        unneeded.signal,
        halted.signal,
      );
      if (reply !== null) this.#send({ ...reply.line, call });
    } catch (error) {
      this.#send({ type: 'answer', call, error: errorMessage(error) });
    } finally {
      this.#cancels.delete(call);
    }
  }

  /**
   * Settles once the cost of the call is durable. Resolves with null if it was `unneeded` before
   * its turn. `stop` interrupts it.
   */
  async #call(
    step: FunctionStep,
    unneeded: AbortSignal,
    stop = this.#closed.signal,
  ): Promise<FunctionReply | null> {
    const { sector, caller, requests } = this.#host;
    const timeout = (): Error =>
      new Error(`${this.#url} did not answer within ${REQUEST_MS_MAX} ms`);
    const exchange = async (): Promise<FunctionReply | null> => {
      if (unneeded.aborted) return null;
      const sentAt = sector.clock();
      const reply = await withTimeLimit(REQUEST_MS_MAX, timeout, stop, (signal) =>
        caller.call(this.#name, this.#url, step, signal, (spend) =>
          sector.spending.reports.add(step.id, spend),
        ),
      );
      this.#measure(sentAt, reply, sector.clock());
      return reply;
    };
    try {
      return await (step.type === 'commit'
        ? requests.commit(exchange)
        : this.#slots.run(() => requests.run(exchange)));
    } finally {
      await sector.spending.reports.pending(step.id);
    }
  }

  /**
   * The four times bound the clock offset, as in NTP (RFC 5905). A cold start delays only the
   * request, so the midpoint would be wrong. The estimate is therefore the value within those
   * bounds that is nearest to the previous one.
   */
  #measure(sentAt: number, { receivedAt, repliedAt }: FunctionReply, now: number): void {
    this.#offsetMs = Math.max(repliedAt - now, Math.min(this.#offsetMs, receivedAt + 1 - sentAt));
    const roundTripMs = Math.max(0, now - sentAt - Math.max(0, repliedAt - receivedAt));
    if (this.#roundTripsMs.push(roundTripMs) > ROUND_TRIPS_KEPT) this.#roundTripsMs.shift();
    this.#onPath(this.#path());
  }

  /** Throws for an invalid line, so that it fails its own call. */
  #send(line: object): void {
    writeLine(this.#socket, parseClientLine(JSON.stringify(line)));
  }

  #warn(what: string, cause: string): void {
    if (!this.#closed.signal.aborted) {
      this.#host.sector.warn(`the function member ${this.#name} ${what}: ${truncateReason(cause)}`);
    }
  }
}
