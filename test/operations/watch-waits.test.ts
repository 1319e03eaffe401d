/**
 * `watchFleet` across a usage limit and an upgrade, with real git and runs, and a forge in memory.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LocalForge } from '../../examples/watch/local-forge.ts';
import { agent, fleet, watchFleet } from '../../src/entry/index.ts';
import { Changed, Progressed, Work, Worked } from '../../src/operations/watch/messages.ts';
import { NEW_TICKET } from '../../src/operations/watch/ticket-state.ts';
import { opened } from '../features/fleet/running-fleets.ts';
import { git } from '../features/runs/repositories.ts';
import { scene } from './coding/scene.ts';

function service(options = {}) {
  const world = scene();
  const local = new LocalForge(world.origin, () => ({
    name: 'ci',
    state: 'passed',
    summary: '',
    url: '',
  }));
  const statuses = [];
  const definition = watchFleet({
    repository: world.top,
    base: 'main',
    agent: 'script',
    request: { sandbox: false, evidence: 'off' },
    intervalMs: 200,
    tickets: local.tracker,
    forge: local.forge,
    people: ['owner'],
    onStatus: (status) => statuses.push(status),
    ...options,
  });
  const summary = (id) => statuses.findLast(({ ticket }) => ticket === id)?.summary;
  return { ...world, local, definition, summary };
}

it("a ticket whose agent hits a usage limit shows when the limit resets, and lets another agent's ticket run meanwhile", async () => {
  const { at, local, definition, summary } = service({
    agent: ['claude', 'script'],
    concurrency: 1,
  });
  const resetsAt = Math.floor(Date.now() / 1000) + 5 * 3600;
  mkdirSync(at('bin'));
  const program = `#!/bin/sh
case "$*" in --version|--help) echo '2.1.358 (Claude Code)'; exit 0;; esac
echo call >> ${at('calls')}
echo '{"type":"rate_limit_event","rate_limit_info":{"status":"rejected","resetsAt":${resetsAt}}}'
echo '{"type":"result","subtype":"success","is_error":true,"api_error_status":429,"result":"Limit hit","total_cost_usd":0}'
exit 1`;
  writeFileSync(at('bin/claude'), program, { mode: 0o755 });
  vi.stubEnv('PATH', `${at('bin')}:${process.env.PATH}`);
  vi.stubEnv('ANTHROPIC_API_KEY', 'dummy');
  onTestFinished(() => void vi.unstubAllEnvs());
  const ticket = (name) => {
    const id = local.open('owner', 'Add a word');
    Object.assign(local.tickets.get(id), { text: 'USE alpha', attributes: { agent: name } });
    return id;
  };
  const limited = [ticket('claude'), ticket('claude')];
  await opened(definition);
  const reset = new Date(resetsAt * 1000).toISOString().slice(0, 16).replace('T', ' ');
  for (const id of limited) {
    await expect
      .poll(() => summary(id))
      .toBe(`waiting for the usage limit of claude, which resets at ${reset} UTC`);
  }
  const other = ticket('script');
  await expect.poll(() => summary(other)).toBe('in review');
  expect(readFileSync(at('calls'), 'utf8')).toBe('call\n');
});

it('a ticket reply that 0.3.0 was still processing at shutdown runs the agent only once after the upgrade', async () => {
  const { at, origin, starts, local, definition, summary } = service();
  const id = local.open('owner', 'Add a word');
  const first = await definition.open({ home: at('home') });
  await expect.poll(() => summary(id)).toBe('the agent waits for a reply');
  const reminders = async () =>
    (await first.status()).agents.find(({ name }) => name === 'reminder');
  await expect.poll(reminders).toMatchObject({ waiting: 0, running: 0, suspended: 0 });
  await first.drain();

  // The turn of release 0.3.0: it reads the ticket, sends the round, and is stopped while it writes
  // the status.
  local.say(id, 'owner', 'USE alpha');
  const [{ authors: _authors, ...comment }] = local.tickets.get(id).comments;
  const writing = Promise.withResolvers();
  const ticket = agent(
    'ticket',
    { inputs: [Changed, Progressed, Worked], state: NEW_TICKET },
    async (message, ctx) => {
      if ('progress' in message) return;
      const description = { title: 'Add a word', text: '', by: 'owner' };
      const remarks = [{ ...comment, by: 'owner' }];
      await ctx.step('read', () => ({
        isActive: true,
        description,
        remarks,
        withheld: [],
        blockers: [],
        pull: null,
      }));
      await ctx.step('start work', async ({ idempotencyKey: key }) => {
        const reply = { text: 'Comment by owner:\nUSE alpha', by: 'owner' };
        const request = {
          task: `ticket-${id}`,
          title: 'Add a word',
          text: '',
          branch: `skein/ticket-${id}`,
          reply,
        };
        return { message: (await earlier.send(Work, { ticket: id, key, request }, key)).id, key };
      });
      await ctx.step('comment', () => new Promise(() => writing.resolve()));
    },
  );
  const round = agent('round', { inputs: [Work] }, () => new Promise(() => {}));
  const earlier = await fleet({ name: 'watch', agents: [ticket, round] }).open({
    home: at('home'),
  });
  await earlier.send(Changed, { ticket: id });
  await writing.promise;
  await earlier.close();

  const app = await opened(definition, { home: at('home') });
  await expect.poll(() => summary(id)).toBe('in review');
  expect(git(origin, 'show', `skein/ticket-${id}:notes`)).toBe('one\nalpha');
  expect(starts().length).toBe(2);
  expect(await app.deadLetters()).toEqual([]);
});
