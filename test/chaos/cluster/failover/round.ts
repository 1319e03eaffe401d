/**
 * One failover, with purchases before, during and after it. A round ends when its work has
 * finished, so the next cannot lose it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { now } from '../history.ts';
import { deal } from '../workload.ts';
import { LEASE_MS } from '../world.ts';
import { checkProgress } from './checker.ts';

const PAYERS = ['a step', 'the AI SDK', 'the OpenAI Agents SDK'];
const KINDS = ['topic', 'send', 'stable send', 'stable call'].flatMap((via) =>
  PAYERS.map((payer) => ({ via, payer })),
);
const CUSTOMERS = Array.from({ length: 12 }, (_, index) => `customer${index}`);
const DEPOTS = Array.from({ length: 8 }, (_, index) => `depot${index}`);
const PACE_MS = 250;
const QUIET_MS = 500;

/**
 * Each strikes just before the primary is lost, and returns the repair that follows the promotion.
 */
const NODE_FAULTS = {
  none: () => () => {},
  async kill(world, node) {
    await world.stop(node, 'SIGKILL');
    return () => world.startNode(node);
  },
  pause(_world, node, delayMs) {
    node.process.kill('SIGSTOP');
    return () => sleep(delayMs).then(() => node.process.kill('SIGCONT'));
  },
};

export class Round {
  readonly users;
  readonly #world;
  readonly #plan;
  readonly #random;
  readonly #purchases = [];

  constructor(world, plan, random) {
    this.#world = world;
    this.#plan = plan;
    this.#random = random;
    this.users = [`r${plan.round}-leaver`, `r${plan.round}-stayer`];
  }

  async run() {
    const world = this.#world;
    const { standby, erasure } = this.#plan;
    await world.order('register', this.users);
    // These are in the middle of their handlers when the lag begins.
    const early = this.#draw('before', KINDS.length / 2);
    await world.order('buy', early);
    await world.until('purchases are being paid', () =>
      early.some((purchase) => this.#hasPaid(purchase, 'instalment')),
    );

    const since = now();
    if (standby === 'lagging') await world.databases.lagStandby();
    await world.order('buy', this.#draw('lag', KINDS.length));
    if (erasure === 'yes') await world.order('erase', this.users[0]);
    await world.until('the purchases before the failover are shipped', () =>
      this.#purchases.every((purchase) => this.#hasPaid(purchase, 'postage')),
    );

    await this.#failOver(since);

    // A sender with stable keys may repeat whatever the failover may have lost.
    const repeats = this.#purchases.filter(({ via }) => via.startsWith('stable'));
    await world.order('buy', [...this.#draw('after', KINDS.length), ...repeats]);
    await this.#settle();
    await this.#readUsers();
    await world.balanced();
  }

  async #failOver(since) {
    const world = this.#world;
    const { databases, history } = world;
    const { standby, node, load, isSilent } = this.#plan;
    const position = await databases.query('SELECT pg_current_wal_flush_lsn()');
    // A partition that writes nothing must notice the loss too, so the load has a gap in some
    // rounds.
    if (load === 'steady') await world.order('buy', this.#draw('inflight', KINDS.length / 2));
    else await sleep(QUIET_MS);

    const victim = this.#pick(world.nodes);
    if (node !== 'none') history.add('fault', { fault: node, node: victim.name, time: new Date() });
    const repair = await NODE_FAULTS[node](world, victim, this.#pick([0, LEASE_MS * 1.25]));
    await databases.losePrimary({ isSilent });
    if (standby === 'lagging') history.add('lost', { since, time: new Date() });

    const promote = async () => {
      await databases.promoteStandby();
      const lostBytes = Number(
        await databases.query(`SELECT greatest(0, '${position}' - pg_last_wal_replay_lsn())`),
      );
      history.add('promoted', { lostBytes, time: new Date() });
      if (standby === 'lagging' && lostBytes === 0) throw new Error('the standby did not lag');
      await repair();
    };
    // The reads wait for the first answer that the cluster gives.
    await Promise.all([promote(), this.#readUsers(), load === 'steady' && this.#trickle()]);
  }

  async #trickle() {
    for (const purchase of this.#draw('outage', KINDS.length)) {
      await this.#world.order('buy', [purchase]);
      await sleep(PACE_MS);
    }
  }

  #readUsers() {
    return Promise.all(
      ['readStates', 'readExports'].map((order) => this.#world.order(order, this.users)),
    );
  }

  /**
   * An audit writes to the partitions, which could hide a fault. So it waits until nothing else
   * happens.
   */
  #settle() {
    const world = this.#world;
    return world.until('all work has finished', async () => {
      const last = world.history.read().findLast(({ kind }) => kind !== 'rejected');
      if (now() - last.at < QUIET_MS) return false;
      await world.order('audit', DEPOTS);
      return checkProgress(world.history.read()).length === 0;
    });
  }

  /** An id names its round and phase, as in `r2-lag-7`. */
  #draw(phase, count) {
    const purchases = deal(KINDS, count, this.#random).map(({ via, payer }, index) => ({
      id: `r${this.#plan.round}-${phase}-${index}`,
      customer: this.#pick(CUSTOMERS),
      depot: this.#pick(DEPOTS),
      via,
      payer,
    }));
    this.#purchases.push(...purchases);
    return purchases;
  }

  #hasPaid({ id }, fee) {
    return (
      this.#world.history.read().findLast((entry) => entry.id === id && entry.fee === fee) !==
      undefined
    );
  }

  #pick(items) {
    return items[Math.floor(this.#random() * items.length)];
  }
}
