import { expect, test } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/index.ts';
import { main, processSurface } from '../../../src/surfaces/cli/index.ts';
import { opened } from './running-fleets.ts';

const Ask = defineContract('ask', Type.Object({}));
const answer = agent('answer', { offers: [Ask] }, () => 42);

test('a halt of the fleet shows in its readiness and holds its work until the resume', async () => {
  const app = await opened(
    fleet({ name: 'desk', agents: [answer], retention: { maxAgeMs: 86_400_000 } }),
  );
  const command = async (...args) => {
    let out = '';
    const stdout = {
      write: (text) => (out += text),
      isTTY: false,
      columns: 80,
      rows: 24,
      colors: 1,
    };
    expect(await main([...args, '--home', app.home], { ...processSurface(), stdout }), out).toBe(0);
  };
  expect(await app.readiness()).toEqual({ status: 'ready', reasons: [] });
  await command('halt', 'agent/desk');
  expect(await app.readiness()).toEqual({ status: 'not-ready', reasons: ['agent/desk is HALTED'] });
  const { id } = await app.send(Ask, {});
  await expect.poll(() => app.metrics()).toContain('skein_agent_waiting{agent="answer"} 1');
  await command('resume', 'halt/1', '--reason', 'checked', '--yes');
  expect(await app.result(id)).toBe(42);
  expect(await app.metrics()).toContain('skein_agent_failed_attempts_total{agent="answer"} 0');
});
