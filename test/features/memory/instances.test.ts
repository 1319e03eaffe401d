/** Hosts of one state directory that are open at the same time. */
import { expect, it, onTestFinished } from 'vitest';
import { memory as contracts } from '../../../src/core/contracts/index.ts';
import { openMemory } from '../../../src/entry/index.ts';
import { readCard } from '../../../src/features/memory/sync/card.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { filesHolding } from './erased-text.ts';
import { syncPair } from './sync-pair.ts';

const PATIENT = { timeout: 45_000 };

async function open(home, host, name, options = {}) {
  const memory = await openMemory({
    home,
    host,
    agent: `agent:memory/${name}`,
    peers: 'machine',
    ...options,
  });
  onTestFinished(() => memory.close());
  return memory;
}

const recalled = async (memory, text, after) =>
  (await memory.recall({ text, after })).found.map((each) => each.text);

it('instances of one agent sync what they learn and erase automatically', async ({ annotate }) => {
  await annotate('opens four hosts');
  const home = temporaryDirectory('instances');
  const first = await open(home, 'first', 'ann');
  const early = await first.learn({ text: 'anemonefish' });
  const [second, other] = [await open(home, 'second', 'ann'), await open(home, 'other', 'ben')];
  expect(await recalled(second, 'anemonefish', early)).toEqual(['anemonefish']);
  const everyone = await second.learn({ text: 'barracuda', scope: 'universal' });
  expect(await recalled(first, 'barracuda', everyone)).toEqual(['barracuda']);
  expect(other.engrams()).toEqual([]);

  await second.erase(early);
  await expect.poll(() => first.get(early), PATIENT).toBeNull();
  await expect.poll(() => filesHolding(home, 'anemonefish'), PATIENT).toEqual([]);

  // What one instance gets from elsewhere reaches the other, which has never met its author.
  const laptop = { home: temporaryDirectory('laptop'), agent: first.agent };
  const away = await openMemory(laptop);
  const remote = await away.learn({ text: 'cuttlefish' });
  await away.close();
  await syncPair({ home, host: 'first', agent: first.agent }, laptop);
  await expect.poll(() => second.get(remote)?.text, PATIENT).toBe('cuttlefish');
});

it('a federation can be used as soon as join resolves, and recall waits for it', async ({
  annotate,
}) => {
  await annotate('opens two hosts');
  const home = temporaryDirectory('joining');
  const [planner, coder] = [
    await open(home, 'planner', 'planner'),
    await open(home, 'coder', 'coder'),
  ];
  const { id, scope } = await planner.federate('project', [coder.agent]);
  const learned = await planner.learn({ text: 'the cache is cold', scope });
  const asked = recalled(coder, 'cache', learned); // before this host knows the scope
  await coder.join(id, planner.identity.address);
  const written = await coder.learn({ text: 'the disk is full', scope });
  expect(await asked).toEqual(['the cache is cold']);
  expect(await recalled(planner, 'disk', written)).toEqual(['the disk is full']);
});

async function federated() {
  const home = temporaryDirectory('federated');
  const [planner, coder] = [
    await open(home, 'planner', 'planner'),
    await open(home, 'coder', 'coder'),
  ];
  const federation = await planner.federate('project', [coder.agent]);
  await coder.join(federation.id, planner.identity.address);
  return { home, planner, coder, ...federation };
}

const Govern = contracts.GovernIntent;
const relay = (invite) => ({ invite, role: 'relay', trust: 1000 });
const universalPeers = async (memory) =>
  (await memory.peers()).filter(({ scope }) => scope === 'universal');

it('syncs universal, and no private scope, with federated agents only', async () => {
  const { home, planner, coder } = await federated();
  const stranger = await open(home, 'stranger', 'stranger');
  const secret = await planner.learn({ text: 'my own note', scope: 'agent' });
  const common = await planner.learn({ text: 'never deploy on Fridays', scope: 'universal' });

  await expect.poll(() => coder.get(common)?.author, PATIENT).toBe(planner.agent);
  expect(coder.get(secret)).toBeNull();
  expect(stranger.get(common)).toBeNull();
});

it('keeps the writes of a member that leaves, and sends it nothing more', async () => {
  const { planner, coder, id, scope } = await federated();
  await expect.poll(() => universalPeers(planner), PATIENT).toHaveLength(1);
  const last = await coder.learn({ text: 'the disk is full', scope });

  await coder.leave(id);

  expect(await universalPeers(planner)).toEqual([]);
  expect(await universalPeers(coder)).toEqual([]);
  expect(planner.get(last).author).toBe(coder.agent);
  expect((await planner.federations())[0].members.map(({ agent }) => agent)).toEqual([
    planner.agent,
  ]);
  expect(await coder.federations()).toEqual([]);
  await expect(coder.learn({ text: 'too late', scope })).rejects.toThrow(scope);
  expect((await planner.syncHealth()).status).toBe('healthy');
  await expect(coder.leave(id)).rejects.toThrow('not a member');
  await expect(planner.leave(id)).rejects.toThrow('leads');
});

it.for([
  ['is revoked', ({ planner, coder, id }) => planner.revoke(id, coder.agent)],
  [
    'becomes a relay',
    ({ planner, coder, id }) =>
      planner.govern(Govern, { federation: id, change: relay(coder.agent) }),
  ],
])('stops syncing universal at once with a member that %s', async ([, change]) => {
  const federation = await federated();
  await expect.poll(() => universalPeers(federation.planner), PATIENT).toHaveLength(1);

  await change(federation);

  expect(await universalPeers(federation.planner)).toEqual([]);
});

it('keeps a replica of universal that was added by hand when its host leaves the federation', async () => {
  const { planner, coder, id } = await federated();
  await expect.poll(() => universalPeers(planner), PATIENT).toHaveLength(1);
  const { host: address, key } = readCard(coder.card);
  await planner.letHold('universal', { address, key, region: null });

  await coder.leave(id);

  expect(await universalPeers(planner)).toHaveLength(1);
});

it('lets a member that has left join again once it is admitted', async () => {
  const { planner, coder, id, scope } = await federated();
  await coder.leave(id);
  await expect(coder.join(id, planner.identity.address)).rejects.toThrow('not invited');

  await planner.admit(id, readCard(coder.card));
  await coder.join(id, planner.identity.address);
  const later = await planner.learn({ text: 'welcome back', scope });

  await expect.poll(() => coder.get(later)?.text, PATIENT).toBe('welcome back');
});
