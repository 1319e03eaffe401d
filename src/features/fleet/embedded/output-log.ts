/**
 * Gives subscriptions access to the output log of a fleet that runs in this process, and stores
 * their cursors.
 */
import { InvalidOptionError, OverloadedError } from '../../../core/kernel/index.ts';
import {
  type ExpiryRequest,
  FLOW_ACTOR,
  KEEP_OUTPUTS,
  type OutputRelease,
} from '../engine/core/index.ts';
import type { Flow } from '../engine/index.ts';
import { type CursorMove, MoveCursor, NO_CURSOR } from '../core/index.ts';
import type { LoggedOutput, OutputLog, SubscribeOptions } from '../subscriptions.ts';
import { askCursor } from '../ask.ts';
import { ON_OUTPUT } from './output-callback.ts';

const WAIT_MS = 1_000;
/**
 * Outputs are released in steps of this share of `keepOutputs`, because each release is a commit.
 */
const RELEASE_SHARE = 0.01;

export class LocalOutputLog implements OutputLog {
  readonly types: readonly string[];
  readonly #flow: Promise<Flow>;
  readonly #waiting = new Set<() => void>();
  /** The last known cursor of each sink. */
  readonly #sinks = new Map<string, number>();
  #releaseStep = 0;
  #released = 0;

  constructor(flow: Promise<Flow>, types: readonly string[]) {
    this.#flow = flow;
    this.types = types;
  }

  /**
   * Releases outputs for deletion as the slowest of these cursors passes them. Call it before the
   * flow opens.
   */
  holdFor(sinks: readonly string[], keepOutputs: number = KEEP_OUTPUTS): void {
    for (const name of sinks) this.#sinks.set(name, 0);
    this.#releaseStep = Math.ceil(keepOutputs * RELEASE_SHARE);
  }

  async start(name: string, from: SubscribeOptions['from']): Promise<number> {
    const flow = await this.#flow;
    const stored = from === undefined ? await askCursor(flow.host, name) : null;
    if (stored !== null) return this.#release(name, stored).then(() => stored);
    const { first, last } = (await flow.status()).outputs;
    const after = from === 'latest' ? last : Math.max(0, first - 1);
    await this.#move({ name, after, how: 'set' });
    return after;
  }

  async read(after: number, wait: boolean): Promise<readonly LoggedOutput[]> {
    const { promise: arrival, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, WAIT_MS);
    // Registered before the read, so that an output that arrives meanwhile is not missed.
    this.#waiting.add(resolve);
    try {
      const page = await (await this.#flow).outputs(after);
      if (page.length === 0 && wait) await arrival;
      if ((page.at(-1)?.number ?? after) === after + page.length) return page;
      // The output numbers have gaps, because outputs were either evicted from the start of the log
      // or erased. Each output's `follows` is the number that a subscriber must have reached for
      // nothing to be missed, so that the subscriber can ignore erased outputs but notice evicted
      // ones.
      const { first } = (await (await this.#flow).status()).outputs;
      return page.map((output, i) => ({
        ...output,
        follows: Math.max(page[i - 1]?.number ?? after, Math.min(first, output.number) - 1),
      }));
    } finally {
      clearTimeout(timer);
      this.#waiting.delete(resolve);
    }
  }

  acknowledge(name: string, number: number): Promise<void> {
    return this.#move({ name, after: number, how: 'advance' });
  }

  async unsubscribe(name: string): Promise<boolean> {
    if (this.#sinks.has(name) && name === ON_OUTPUT) {
      throw new InvalidOptionError(
        `unsubscribe: ${name} is the fleet's "onOutput": remove that from fleet() instead`,
      );
    }
    if (this.#sinks.has(name)) {
      throw new InvalidOptionError(
        `unsubscribe: ${name} is a sink of the fleet: first remove it from "sinks" in fleet()`,
      );
    }
    if ((await askCursor((await this.#flow).host, name)) === null) return false;
    await this.#move({ name, after: NO_CURSOR, how: 'set' });
    return true;
  }

  /**
   * For a fleet without `keepOutputs`: call it for each new output. It deletes the outputs beyond
   * the default number that every subscription has read.
   */
  async trim(last: number): Promise<void> {
    if (last <= KEEP_OUTPUTS || last % this.#releaseStep !== 0) return;
    const { host } = await this.#flow;
    const through = Math.min(last - KEEP_OUTPUTS, (await askCursor(host, null)) ?? last);
    const request: ExpiryRequest = { do: 'expire', outputs: { through } };
    await host.submit!(FLOW_ACTOR, [{ ...request, key: '' }]);
  }

  /** Wakes the reads that are waiting for an output. */
  wake(): void {
    for (const resolve of this.#waiting) resolve();
  }

  async #move(move: CursorMove): Promise<void> {
    const answer = (await (await this.#flow).host.say(MoveCursor, move)) as {
      readonly refused?: string;
    } | null;
    if (answer?.refused !== undefined) throw new OverloadedError(answer.refused);
    await this.#release(move.name, move.after);
  }

  async #release(name: string, cursor: number): Promise<void> {
    if (!this.#sinks.has(name)) return;
    this.#sinks.set(name, cursor);
    const through = Math.min(...this.#sinks.values());
    if (through >= this.#released && through < this.#released + this.#releaseStep) return;
    const release: OutputRelease = { do: 'release-outputs', key: '', through };
    await (
      await this.#flow
    ).host.submit!(FLOW_ACTOR, [release]);
    this.#released = through;
  }
}
