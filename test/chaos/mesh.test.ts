/** A program of the user that never returns, on a thread with half of the mesh. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openMesh } from '../../src/entry/index.ts';
import { until } from '../support/poll.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const home = temporaryDirectory('hang');

test('a handler that blocks its thread forever affects only its own agent', async ({ annotate }) => {
  await annotate('a loop counts as hanging after five seconds');
  const program = join(home, 'agent.mjs');
  writeFileSync(program, "export default ({ agent, text }) => { while (agent === 31 && text === 'hang'); return text; }\n");
  const mesh = await openMesh({ agents: 600, hosts: 2, measured: false, work: program });
  const [lost, others] = [mesh.agentsOf('host/1'), mesh.agentsOf('host/0')];
  const asked = mesh.ask('hang', { where: { agents: [31] }, sample: 1 });
  await until(() => mesh.picture.isLost(lost[5]!), { interval: 10 });
  expect(Array.from(others).some((agent) => mesh.picture.isLost(agent))).toBe(false);
  await until(() => !mesh.picture.isLost(lost[5]!), { interval: 10 });
  expect((await asked).result.status).not.toBe('SUCCESS');
  const [incident] = await mesh.incidents(1);
  expect(incident).toMatchObject({ failure: 'AGENT_CRASH', where: 'host/1', done: expect.stringContaining('agent 31') });
  expect(await mesh.status()).toMatchObject({ quarantined: 1, mode: 'FULL' });
  expect((await mesh.ask('still there?', { sample: 50 })).result.status).toBe('SUCCESS');
  await mesh.close();
}, 60_000);
