/**
 * The faults. Each strikes while tickets are in flight, lasts until the cluster has dealt with it,
 * and is then repaired. `strike()` comes just before it; `meanwhile()` sends more tickets.
 */
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { now } from './history.ts';
import { LEASE_MS } from './world.ts';

export const FAULTS = {
  async 'kill a node and delete its disk'({ world, victim, others, strike, resumed }) {
    await strike();
    await world.stop(victim, 'SIGKILL');
    rmSync(victim.home, { recursive: true });
    await resumed(others);
    await world.startNode(victim);
  },

  'pause an owner past its lease': (scene) =>
    isolate(scene, () => {
      scene.victim.process.kill('SIGSTOP');
      return { wake: () => scene.victim.process.kill('SIGCONT') };
    }),

  'partition the network': (scene) =>
    isolate(scene, async () => {
      const { world, victim, pick } = scene;
      const { network, databases } = world;
      const ways = [
        async () => (await network.unplug(victim.machine), () => network.plug(victim.machine)),
        () => network.drop(victim.machine, databases.machines),
        // Commits arrive, and their replies are lost.
        () => network.drop(databases.machines[0], [victim.machine]),
      ];
      return { reconnect: await pick(ways)() };
    }),

  async 'cut a node off from NATS'({ world, victim, others, strike, resumed }) {
    await strike();
    const reconnect = await world.network.drop(victim.machine, [world.nats.machine]);
    await resumed(others);
    await reconnect();
  },

  async 'restart NATS'({ world, strike, resumed, pick, meanwhile }) {
    await strike();
    await world.stop(world.nats, 'SIGKILL');
    await meanwhile();
    await sleep(pick([0, LEASE_MS / 4, LEASE_MS * 1.25]));
    await world.startNats();
    await resumed(world.nodes);
  },

  async 'restart PostgreSQL'({ world, strike, resumed, pick, meanwhile }) {
    await strike();
    await world.databases.stopPrimary(pick(['immediate', 'fast']));
    await meanwhile();
    await sleep(pick([0, 0, LEASE_MS]));
    await world.databases.startPrimary();
    await resumed(world.nodes);
  },

  async 'promote the standby'({ world, strike, resumed, meanwhile }) {
    await strike();
    await world.databases.losePrimary();
    await meanwhile();
    await world.databases.promoteStandby();
    await resumed(world.nodes);
  },

  async 'drain and restart a node'({ world, victim, others, strike, resumed }) {
    await strike();
    const code = await world.stop(victim, 'SIGTERM');
    if (code !== 0) throw new Error(`${victim.name} drained with the exit code ${code}`);
    await resumed(others);
    await world.startNode(victim);
  },
};

/**
 * Keeps the victim from its lease until the others have taken over, and then tempts it to commit
 * and to start an effect.
 */
async function isolate({ world, workload, victim, others, strike, resumed }, begin) {
  const tripwire = await workload.arm(victim);
  await strike();
  const { wake, reconnect } = await begin();
  const leaseEndedAt = now() + LEASE_MS; // at the latest
  await resumed(others);
  await world.until('the lease has ended', () => now() > leaseEndedAt);
  tripwire.open();
  await tripwire.stored();
  let healedAt = now();
  wake?.();
  await tripwire.trippedThere();
  if (reconnect !== undefined) healedAt = now();
  await reconnect?.();
  world.history.add('isolated', { node: victim.name, leaseEndedAt, healedAt });
}

/** Runs one fault on a cluster in which every node works, and sends `tickets` tickets around it. */
export async function inject(fault, { world, workload, random, tickets, victim }) {
  const pick = (list) => list[Math.floor(random() * list.length)];
  victim ??= pick(world.nodes);
  await workload.balanced();
  let left = tickets;
  const take = (share) => {
    const count = Math.ceil(left * share);
    left -= count;
    return count;
  };
  await FAULTS[fault]({
    world,
    workload,
    victim,
    pick,
    others: world.nodes.filter((node) => node !== victim),
    async strike() {
      await workload.stir(take(0.5));
      world.history.add('fault', { fault, node: victim.name, time: new Date() });
    },
    meanwhile: () => workload.release(take(0.5)),
    resumed: (nodes) => Promise.all([workload.resumed(fault, nodes), workload.release(take(0.5))]),
  });
  await workload.release(take(1)); // these meet the rebalancing
}
