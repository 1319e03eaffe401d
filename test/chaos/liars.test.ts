/** Agents that lie among 30,000, on virtual time, found by questions to a hundred agents each; many meshes in which nobody lies, and a live one. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { openMesh } from '../../src/entry/index.ts';
import { SHAPE } from '../../src/compat/mesh/core/index.ts';
import { askAll, variedAnswer } from '../features/mesh/liars.ts';
import { scaled } from '../seeds.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const SMALL = { sectors: 10, clustersPerSector: 10, agentsPerCluster: 30 };

const [shape, questions, liars] = scaled([SMALL, 100, 3], [SHAPE, 600, 28]) as [typeof SHAPE, number, number];
const MESHES = scaled(1, 40);

test(
  `nine of ten agents that give false answers are detected within ${questions} questions`,
  { timeout: 600_000 },
  async ({ annotate }) => {
    await annotate('plays questions to a whole mesh: 3,000 agents, or 30,000 in a soak');
    // One of a thousand; the last 2,000 agents are people, whom nobody asks in milliseconds.
    const isLiar = (agent: number): boolean => agent % 1_000 === 7;
    const { found, violations } = askAll({ seed: 'lies', shape, questions, isLiar });
    expect(violations).toEqual([]);
    expect([...found.keys()].filter((agent) => !isLiar(agent))).toEqual([]);
    expect(found.size).toBeGreaterThanOrEqual(0.9 * liars);
  },
);

test(`no honest agent is flagged as lying in ${MESHES} meshes`, { timeout: 600_000 }, async ({ annotate }) => {
  await annotate('plays two hundred questions to each');
  for (let seed = 0; seed < MESHES; seed++) {
    const truth: typeof variedAnswer = (agent, question, topology) => variedAnswer(agent, question + 1_000 * seed, topology);
    const { found, violations } = askAll({ seed: `honest ${seed}`, shape: SMALL, questions: 200, isLiar: () => false, truth });
    expect({ seed, found: [...found], violations }).toEqual({ seed, found: [], violations: [] });
  }
});

const PROGRAM = `export default ({ agent, text }) =>
  text.startsWith('who') ? 'agent ' + agent : agent === 33 ? 'closed' : agent === 44 && text === 'is your disk full?' ? 'yes' : 'open';
`;

test('a live mesh assigns no more work to an agent that gives false answers', async ({ annotate }) => {
  await annotate('starts a real mesh with a host thread and its gate');
  const home = temporaryDirectory('liars');
  writeFileSync(join(home, 'agent.mjs'), PROGRAM);
  const mesh = await openMesh({ agents: 600, hosts: 1, home, work: join(home, 'agent.mjs') });
  const isFound = async (): Promise<boolean> => (await mesh.status()).quarantined > 0;
  // Only contradictions that are a second apart count, so the number of questions depends on the machine's speed.
  for (let asked = 0; asked < 1000 && !(await isFound()); asked++) {
    await sleep(50);
    await mesh.ask('is your disk full?', { windowMs: 2_000 });
    await mesh.ask(asked % 2 === 0 ? `is market ${asked} open?` : 'who are you?', { windowMs: 2_000 });
  }
  expect(await mesh.agent(33)).toMatchObject({ state: 'quarantined' });
  expect(await mesh.status()).toMatchObject({ quarantined: 1 });
  await mesh.close();
});
