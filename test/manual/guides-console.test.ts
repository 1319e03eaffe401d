/**
 * Follows the console guide. For the reader's clicks it sends the page's requests; jobs.test.ts
 * makes the clicks in Chromium.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { FIX, OWN_TEST } from '../features/runs/evidence/project.ts';
import { freePort } from '../runtime/nats/server.ts';
import { scratchProject } from './examples.ts';
import { followGuide } from './guide.ts';

const TOKEN = 'the-token-of-the-reader-of-this-guide';
const RESULT = {
  type: 'result',
  subtype: 'success',
  is_error: false,
  result: 'Done',
  total_cost_usd: 0.12,
};
const WAIT = { timeout: 60_000, interval: 250 };

test('the console guide works as written', async () => {
  const port = await freePort();
  const project = scratchProject({
    git: true,
    files: {
      'package.json': JSON.stringify({ type: 'module', scripts: { test: 'node --test' } }),
      'parse.js': 'export function parse(text) {\n  return Number.parseInt(text, 10);\n}\n',
      'tools/claude': `#!/bin/sh\n${FIX}${OWN_TEST}echo '${JSON.stringify(RESULT)}'\n`,
    },
  });
  async function call(path: string, body?: unknown) {
    const response = await fetch(`http://127.0.0.1:${port}/api/v1${path}`, {
      headers: {
        authorization: `Bearer ${TOKEN}`,
        'content-type': 'application/json',
        'idempotency-key': path,
      },
      ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
    });
    const answer = await response.json();
    expect(response.ok, JSON.stringify(answer)).toBe(true);
    return answer;
  }
  const clicksBefore = {
    async 'skein runs'() {
      const choice = { file: 'tasks.md', agents: ['claude'] };
      const { plan, costMax } = await call('/run-plans', choice);
      expect(costMax).toBe(5_000_000);
      await call('/runs', { ...choice, plan });
    },
    async 'git log'() {
      await expect.poll(async () => (await call('/runs/1/tasks/blank')).live, WAIT).toBe(false);
      await call('/runs/1/land', { plan: (await call('/runs/1/landing')).plan });
    },
    async 'skein messages'() {
      await expect.poll(async () => (await call('/approvals')).items, WAIT).toHaveLength(1);
      const [{ id, hash }] = (await call('/approvals')).items;
      await call(`/approvals/${encodeURIComponent(id)}/approve`, { hash });
    },
  };
  await followGuide('docs/guides/console.md', project, {
    env: {
      PATH: `${join(project.directory, 'tools')}:${project.env.PATH}`,
      SKEIN_API_TOKEN: TOKEN,
    },
    replace: { 4747: String(port) },
    before: ({ text }) =>
      Object.entries(clicksBefore).find(([command]) => text.startsWith(command))?.[1](),
  });
}, 300_000);

test('the console prints a URL whose token opens the API', async () => {
  const server = scratchProject({ git: true }).start('skein console');
  const [, origin, token] = await server.waitFor(/(http:\/\/127\.0\.0\.1:\d+)\/#k=([\w-]+)/);
  expect((await fetch(`${origin}/api/v1/runs`)).status).toBe(401);
  const stream = await fetch(`${origin}/api/v1/runs`, {
    headers: { authorization: `Bearer ${token}` },
  });
  expect(stream.status).toBe(200);
  await stream.body!.cancel();
  await server.stop();
}, 60_000);
