/** Hosts of one state directory that are open at the same time. */
import { expect, it, onTestFinished } from 'vitest';
import { openMemory } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { filesHolding } from './erased-text.ts';
import { syncPair } from './sync-pair.ts';

const PATIENT = { timeout: 45_000 };

async function open(home, host, name) {
  const memory = await openMemory({ home, host, agent: `agent:memory/${name}`, peers: 'machine' });
  onTestFinished(() => memory.close());
  return memory;
}

const recalled = async (memory, text, after) => (await memory.recall({ text, after })).found.map((each) => each.text);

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

it('a federation can be used as soon as join resolves, and recall waits for it', async ({ annotate }) => {
  await annotate('opens two hosts');
  const home = temporaryDirectory('joining');
  const [planner, coder] = [await open(home, 'planner', 'planner'), await open(home, 'coder', 'coder')];
  const { id, scope } = await planner.federate('project', [coder.agent]);
  const learned = await planner.learn({ text: 'the cache is cold', scope });
  const asked = recalled(coder, 'cache', learned); // before this host knows the scope
  await coder.join(id, planner.identity.address);
  const written = await coder.learn({ text: 'the disk is full', scope });
  expect(await asked).toEqual(['the cache is cold']);
  expect(await recalled(planner, 'disk', written)).toEqual(['the disk is full']);
});
