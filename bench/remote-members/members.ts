/**
 * One process of members in the `remote-members` benchmark. Each member logs when it is asked, is
 * prepared and commits.
 */
import type * as Member from '../../src/entry/member.ts';
import { load, machineMs, serveOrders, SWITCH, VOTE } from './workload.ts';

const { connectMember } = await load<typeof Member>('entry/member');

/** One member in this many fails in each gather. */
const FAILING_ONE_IN = 20;
const JOINING_MAX = 25;
/** `performance.now()` is on the machine's monotonic clock too, and is cheaper to read. */
const ORIGIN_MS = -performance.now() + machineMs();

interface JoinSettings {
  readonly urls: readonly string[];
  readonly token: string;
  /** The number of this process's first member. */
  readonly first: number;
  /** The number of members on each connection. */
  readonly sizes: readonly number[];
}

let readyAt = new Float64Array(0);
let committedAt = new Float64Array(0);
let askedAt = new Float64Array(0);

function answer(member: number, round: number): boolean | Promise<boolean> {
  const turn = (member + round) % (2 * FAILING_ONE_IN);
  if (turn === 0) throw new Error('out of order');
  return turn === FAILING_ONE_IN ? new Promise(() => {}) : true;
}

/**
 * Each connection stands for a device with its own disk, so they must not queue for this machine's.
 */
function memoryStorage(): Member.KeyStorage {
  const items = new Map<string, string>();
  return { getItem: (name) => items.get(name), setItem: (name, value) => items.set(name, value) };
}

const ORDERS = {
  async join({ urls, token, first, sizes }: JoinSettings): Promise<void> {
    const number = (name: string): number => Number(name.slice(1));
    let count = 0;
    const connections = sizes
      .map((length) => Array.from({ length }, () => `m${first + count++}`))
      .entries();
    readyAt = new Float64Array(count).fill(NaN);
    committedAt = readyAt.slice();
    askedAt = readyAt.slice();
    const connect = async (): Promise<void> => {
      for (const [index, members] of connections) {
        await connectMember({
          url: urls.map((_, i) => urls[(index + i) % urls.length]!),
          token,
          members,
          key: memoryStorage(),
          actions: [SWITCH],
          prepare(_payload, { member }) {
            const slot = number(member) - first;
            readyAt[slot] = performance.now() + ORIGIN_MS;
            return slot;
          },
          commit(_payload, slot) {
            committedAt[slot] = Number.isNaN(committedAt[slot])
              ? performance.now() + ORIGIN_MS
              : Infinity;
          },
          offers: [VOTE],
          answer(payload, { member }) {
            askedAt[number(member) - first] = performance.now() + ORIGIN_MS;
            return answer(number(member), (payload as { round: number }).round);
          },
          onError() {},
        });
      }
    };
    await Promise.all(Array.from({ length: JOINING_MAX }, connect));
  },
  /** NaN for a member that has not been prepared since the last call. */
  takeReadyLog(): Float64Array {
    const log = readyAt.slice();
    readyAt.fill(NaN);
    return log;
  },
  countAsked: ({
    startedAt,
    durationMs,
  }: {
    readonly startedAt: number;
    readonly durationMs: number;
  }): number =>
    askedAt.filter((time) => time >= startedAt && time <= startedAt + durationMs).length,
  /**
   * NaN for a member that has not committed since the last call, and Infinity for one that has
   * committed twice.
   */
  takeLog(): Float64Array {
    const log = committedAt.slice();
    committedAt.fill(NaN);
    return log;
  },
};
export type MemberOrders = typeof ORDERS;
serveOrders(ORDERS);
