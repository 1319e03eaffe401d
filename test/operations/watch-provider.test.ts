/**
 * `watchFleet` while a model provider fails, and under a subscription, with real git and runs and a
 * stand-in for Claude Code.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LocalForge } from '../../examples/watch/local-forge.ts';
import { notionalPriceNotes } from '../../src/features/runs/plan/notional-prices.ts';
import { watchFleet } from '../../src/entry/index.ts';
import { opened } from '../features/fleet/running-fleets.ts';
import { Job, scene, team } from './coding/scene.ts';

const POLLING = { timeout: 90_000 };

function service(options = {}) {
  const { at, top, origin } = scene();
  mkdirSync(at('bin'));
  const program = `#!/bin/sh
case "$*" in --version|--help) echo '2.1.358 (Claude Code)'; exit 0;; esac
if cat ${at('failure')} 2> /dev/null; then printf x >> ${at('refused')}; exit 1; fi
echo work >> notes
echo '{"type":"result","subtype":"success","result":"Done."}'`;
  writeFileSync(at('bin/claude'), program, { mode: 0o755 });
  writeFileSync(
    `${top}/skein.yaml`,
    'checks: [grep -q good value]\nagents: { claude: { preset: claude, price: 0.25 } }\n',
  );
  vi.stubEnv('PATH', `${at('bin')}:${process.env.PATH}`);
  vi.stubEnv('CLAUDE_CONFIG_DIR', at('claude'));
  for (const name of ['ANTHROPIC_API_KEY', 'ANTHROPIC_AUTH_TOKEN']) vi.stubEnv(name, '');
  vi.stubEnv('CLAUDE_CODE_OAUTH_TOKEN', 'dummy-subscription');
  onTestFinished(() => void vi.unstubAllEnvs());
  const local = new LocalForge(origin, () => ({
    name: 'ci',
    state: 'passed',
    summary: '',
    url: '',
  }));
  const statuses = [];
  const warnings = [];
  const comments = new Map();
  const comment = (id, key, text) => {
    comments.set(`${id} ${key}`, text);
    return local.tracker.comment(id, key, text);
  };
  const definition = watchFleet({
    repository: top,
    base: 'main',
    agent: 'claude',
    request: { sandbox: false, attemptsMax: 1 },
    intervalMs: 500,
    tickets: { ...local.tracker, comment },
    forge: local.forge,
    people: ['owner'],
    onStatus: (status) => statuses.push(status),
    onWarning: (warning) => warnings.push(warning),
    ...options,
  });
  const fail = (status, result) => {
    const error = {
      type: 'assistant',
      error: 'unknown',
      message: { content: [{ type: 'text', text: result }] },
    };
    const end = { type: 'result', is_error: true, api_error_status: status, result };
    writeFileSync(at('failure'), `${JSON.stringify(error)}\n${JSON.stringify(end)}\n`);
  };
  return {
    at,
    top,
    local,
    definition,
    statuses,
    warnings,
    comments,
    fail,
    status: (id) => comments.get(`${id} status`) ?? '',
  };
}

it("an agent's expired login is reported once, and its tickets continue after a restart at no extra cost", async () => {
  const { at, local, definition, statuses, warnings, comments, fail, status } = service({
    concurrency: 1,
  });
  fail(401, 'Token dummy-subscription has expired');
  const ids = [local.open('owner', 'Add search'), local.open('owner', 'Add export')];
  const first = await opened(definition, { home: at('home') });
  for (const id of ids) {
    await expect.poll(() => status(id), POLLING).toContain('run `claude` once and log in');
  }
  expect(status(ids[0])).not.toContain('dummy-subscription');
  await first.drain();
  const refused = () => readFileSync(at('refused'), 'utf8').length;
  const before = refused();
  await opened(definition, { home: at('home') });
  await expect.poll(refused, POLLING).toBeGreaterThan(before);
  rmSync(at('failure'));
  for (const id of ids) {
    await expect.poll(() => status(id), POLLING).toMatch(/in review[^]*Cost so far: 0.25 USD/);
  }
  expect(warnings).toEqual([
    expect.stringContaining('agent claude is paused, because its provider refuses the login'),
  ]);
  expect(statuses.filter(({ summary }) => summary.includes('provider'))).toHaveLength(2);
  expect(comments.size).toBe(2);
}, 240_000);

it.for([
  ['candidates', { candidates: 2 }, 400, 'Credit balance is too low', 'Add credit'],
  [
    'a reproduction and its change',
    { reproduce: true },
    null,
    'API Error: Connection error.',
    'is unavailable',
  ],
])(
  'the attempts for %s wait while the model provider fails, and finish when it recovers',
  { timeout: 180_000 },
  async ([, options, code, message, shown]) => {
    const { at, local, definition, warnings, fail, status } = service(options);
    fail(code, message);
    const id = local.open('owner', 'Add search');
    await opened(definition);
    await expect.poll(() => status(id), POLLING).toContain(shown);
    rmSync(at('failure'));
    await expect.poll(() => status(id), POLLING).toMatch(/in review[^]*Cost so far: 0.50 USD/);
    expect(warnings).toHaveLength(1);
  },
);

it('a coding agent outside skein watch gives up its task when the model provider refuses its login', async () => {
  const { top, fail } = service();
  fail(401, 'Expired');
  const app = await opened(team(top, { agent: 'claude' }).definition);
  const verdict = await app.call(Job, { request: { task: 'a', title: 'Add search' } });
  expect(verdict).toMatchObject({
    state: 'not-done',
    message: expect.stringContaining('could not log in'),
  });
});

it('a ticket that waits for the daily budget says that the cost of a subscription is notional', async () => {
  const { at, local, definition, status } = service({ dailyBudgetUsd: 0.25, concurrency: 1 });
  const ids = [local.open('owner', 'Add search'), local.open('owner', 'Add export')];
  await opened(definition);
  await expect
    .poll(() => ids.map(status).join(), POLLING)
    .toMatch(/daily budget[^]*notional.*--max-cost-day/);

  const notes = (env) =>
    notionalPriceNotes(
      { agents: [{ name: 'a', kind: 'preset', argv: ['claude'] }] },
      { HOME: at('user'), ...env },
    );
  expect(notes({})).toEqual([]);
  mkdirSync(at('user/.claude'), { recursive: true });
  writeFileSync(at('user/.claude/.credentials.json'), '{"claudeAiOauth":{}}');
  expect(
    [{}, { ANTHROPIC_API_KEY: 'dummy' }, { CLAUDE_CODE_USE_BEDROCK: '1' }].map(
      (env) => notes(env).length,
    ),
  ).toEqual([1, 0, 0]);
});
