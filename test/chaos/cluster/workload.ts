/** Seeded tickets, and the probes and tripwires with which a fault is watched. */
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { now } from './history.ts';
import { TICK_MS } from './ticks.ts';
import { LEASE_MS } from './world.ts';

const KEYS = 40;
const TEAMS = 7;
/** The share of the tickets that use each feature. */
const USES = { sleep: 0.15, call: 0.2, signal: 0.1, resend: 0.1, learn: 0.05, approval: 0.03 };
/** Enough keys to reach every partition. */
const PROBES = Array.from({ length: 24 }, (_, index) => `probe-${index}`);

/** Numbers in [0, 1). */
export function seeded(seed) {
  let count = 0;
  return () =>
    createHash('sha256')
      .update(`${seed} ${(count += 1)}`)
      .digest()
      .readUInt32BE() /
    2 ** 32;
}

/** Draws `count` items: each once, in a seeded order, before any comes again. */
export function deal(items, count, random) {
  const shuffled = () => items.map((item) => [random(), item]).toSorted(([a], [b]) => a - b);
  return Array.from({ length: Math.ceil(count / items.length) }, shuffled)
    .flat()
    .slice(0, count)
    .map(([, item]) => item);
}

export class Workload {
  readonly tickets = [];
  readonly #world;
  readonly #random;
  readonly #counts = Array.from({ length: KEYS }, () => 0);
  #wires = 0;

  constructor(world, seed) {
    [this.#world, this.#random] = [world, seeded(`tickets ${seed}`)];
  }

  /** Hands tickets to the clients, and does not wait for them. */
  release(count) {
    const tickets = Array.from({ length: count }, () => {
      const index = Math.floor(this.#random() * KEYS);
      const [key, n] = [`key${index}`, (this.#counts[index] += 1)];
      const uses = Object.keys(USES).filter((use) => this.#random() < USES[use]);
      return { id: `${key}-${n}`, key, n, team: `team${index % TEAMS}`, uses };
    });
    this.tickets.push(...tickets);
    return this.#world.order('tickets', tickets);
  }

  /** Releases tickets, and resolves when they are in the midst of being handled. */
  async stir(count) {
    const from = this.#world.history.read().length;
    await this.release(count);
    const effects = () =>
      this.#world.history
        .read()
        .slice(from)
        .filter(({ kind }) => kind === 'effect');
    await this.#world.until('tickets are being handled', () => effects().length >= count / 3);
  }

  /** Resolves when the partitions are balanced, and every node answers for some. */
  async balanced() {
    const world = this.#world;
    await world.balanced();
    await world.until(
      'every node answers',
      async () => new Set(await world.order('probe', PROBES)).size === world.nodes.length,
    );
  }

  /**
   * Waits until every partition has handled a new message, and records how long that took. `nodes`
   * are the healthy ones.
   */
  async resumed(fault, nodes, since = now()) {
    await this.#world.order('probe', PROBES);
    this.#world.history.add('resumed', {
      fault,
      since,
      nodes: nodes.map(({ name }) => name),
      ticksMax: (2 * LEASE_MS) / TICK_MS,
    });
  }

  /** Starts tripwires until one runs on the node. */
  async arm({ name }) {
    const world = this.#world;
    const open = (id) => writeFileSync(join(world.directory, id), '');
    const find = (kind, id) =>
      world.history.read().findLast((entry) => entry.kind === kind && entry.id === id);
    const id = await world.until(`a tripwire runs on ${name}`, async () => {
      const next = `wire-${(this.#wires += 1)}`;
      await world.order('tripwire', { id: next, gate: join(world.directory, next) });
      const { node } = await world.until(`${next} runs`, () => find('effect', next));
      return node === name ? next : open(next);
    });
    const has = (matches) =>
      world.history.read().findLast((entry) => entry.id === id && matches(entry));
    return {
      open: () => open(id),
      trippedThere: () =>
        world.until(`${id} has tripped on ${name}`, () =>
          has((one) => one.kind === 'tripped' && one.node === name),
        ),
      stored: () =>
        world.until(`${id} is stored`, () =>
          has(({ kind, step }) => kind === 'stored' && step === 'hold'),
        ),
    };
  }

  using(feature) {
    return this.tickets.filter(({ uses }) => uses.includes(feature)).map(({ id }) => id);
  }

  /** The ids among `ids` that have no output of the type yet. */
  without(type, ids) {
    const seen = new Set(
      this.#world.history.read().flatMap((entry) => (entry.type === type ? [entry.data.id] : [])),
    );
    return ids.filter((id) => !seen.has(id));
  }
}
