import { expect, test } from 'vitest';
import { agent, fleet } from '../../../../src/entry/index.ts';
import { opened } from '../running-fleets.ts';
import { command, joined, recorder, Switch } from './meshes.ts';

test('a natural-language command changes members only after confirmation', async ({ annotate }) => {
  await annotate('runs many commands');
  const { handlers } = recorder();
  const app = await opened(
    fleet({
      name: 'edge',
      agents: [agent('gateway', { actions: [Switch], instances: 3 }, handlers)],
    }),
  );
  await joined(app, { members: ['status'], actions: [Switch], ...handlers });
  const say = async (text) => {
    const { says, what } = JSON.parse((await command(app.home, 'mesh', text)).out);
    return says?.join('\n') ?? `refused: ${what}`;
  };
  const quarantined = async () =>
    (await app.mesh.members()).flatMap(({ name, state }) => (state === 'up' ? [] : name));

  expect(await say('route around them')).toContain('refers to nothing');
  expect(await say('show the status of node local')).toContain('sector/local: 4 of 4 members up');
  for (const other of [
    "don't freeze gateway",
    'freeze gateway if it is slow',
    'freeze agent 1',
    'heal nobody',
    'who is slow?',
    'add 3 agents',
  ]) {
    expect(await say('freeze all members')).toContain('(4 of 4 members)');
    await say(other);
    expect(await say('do it'), other).toContain('no pending action');
  }
  expect(await say('yes, freeze gateway except gateway.2')).toContain(
    'quarantine gateway.1, gateway.3 (2 of 4',
  );
  expect(await quarantined()).toEqual([]);
  await say('do it');
  expect(await quarantined()).toEqual(['gateway.1', 'gateway.3']);
  expect(await say('any conflicts?')).toBe('open conflicts: 0');
  expect(await say("what's happening in sector local?")).toContain('gateway.3 is quarantined');
  await say('heal it and then route around member status');
  expect(await say('do it')).toBe('released: gateway.1, gateway.3\nquarantined: status');
  expect(await quarantined()).toEqual(['status']);
});
