/** What a program does with the memory of one agent, by the names that it has there. */
import { expect, it } from 'vitest';
import { openMemory } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

it('an agent takes a memory through its lifecycle, from learning to archiving and retracting', async ({
  annotate,
}) => {
  await annotate('opens a store');
  const opened = await openMemory({ home: temporaryDirectory('agent'), agent: 'agent:memory/ann' });
  const found = async (text: string, more = {}) =>
    (await opened.recall({ text, ...more })).found.map((each) => each.text);
  const port = await opened.learn({ text: 'the port is 80', tags: ['net'] });
  await opened.revise(port, { text: 'the port is 81' });
  const episode = await opened.experience({
    events: [{ id: 'start', at: 1, text: 'the server came up' }],
  });
  await opened.experience({ episode, events: [{ id: 'end', at: 2, text: 'it fell over' }] });
  await opened.attend({ text: 'look at the disk' });
  expect(await found('port')).toEqual(['the port is 81']);
  expect(await found('fell')).toEqual(['the server came up']);
  expect((await opened.buildContext({ tokens: 64, text: 'port' })).text).toMatch(
    /^Now\n- look at the disk\nKnown\n- the port is 81 /,
  );

  // A skill is found by what it is for, in the version that works.
  const skill = await opened.learn({
    type: 'procedural',
    text: 'restart the server',
    subject: 'outage of the shop',
  });
  await opened.tried(skill, true);
  const better = await opened.refine(skill, { text: 'free the disk, then restart' });
  const skills = { types: ['procedural'] as const, limit: 1 };
  expect(await found('the shop has an outage', skills)).toEqual(['free the disk, then restart']);
  for (let i = 0; i < 3; i++) await opened.tried(better, false);
  expect(await found('the shop has an outage', skills)).toEqual(['restart the server']);

  const shared = await opened.promote(port, 'universal');
  await expect(opened.verify(shared, true, 'asked myself')).rejects.toThrow(
    'another agent must verify it',
  );
  await opened.archive(shared);
  expect(await found('port', { scopes: ['universal'], archived: true })).toHaveLength(1);
  expect(await found('port', { scopes: ['universal'] })).toEqual([]);
  await opened.retract(port);
  await opened.consolidate();
  expect(await found('port')).toEqual([]);
  await opened.close();
});
