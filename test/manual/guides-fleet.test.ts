/** Follows the guides about fleets from top to bottom. */
import { spawnSync } from 'node:child_process';
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { hasPython } from '../features/fleet/external/fleets.ts';
import { modelServer } from '../features/fleet/llm/model-server.ts';
import { freePort } from '../runtime/nats/server.ts';
import { scratchProject } from './examples.ts';
import { followGuide } from './guide.ts';
import { projectWithAgent } from './run-project.ts';

const TIMEOUT_MS = 600_000;
const hasCurl = spawnSync('curl', ['--version']).status === 0;

test.skipIf(!hasPython)(
  'the fleets guide works as written (needs python3)',
  async () => {
    const website = projectWithAgent('', '*changelog*) echo first > CHANGELOG.md ;;', 0.4);
    const project = scratchProject();
    // The reader has only the command, so `skein init` has to make Skein importable.
    rmSync(join(project.directory, '../node_modules/skein'));
    await followGuide('docs/guides/fleets.md', project, {
      env: { PATH: `${join(website.directory, 'tools')}:${project.env.PATH}` },
      replace: { '../website': website.directory },
    });
    expect((await website.run('git show skein/1:CHANGELOG.md')).stdout).toBe('first\n');
    expect((await project.run('skein status')).stdout).toMatch(/"usd": ?0.4\b/);
  },
  TIMEOUT_MS,
);

test(
  'the guide to durable execution works as written',
  async () => {
    const project = scratchProject();
    await followGuide('docs/guides/durable-execution.md', project);
    expect(project.read('shop.log')).toBe('charged for tea\nshipped tea\ncharged for pot\n');
  },
  TIMEOUT_MS,
);

test.skipIf(!hasCurl)(
  'the messages guide works as written (needs curl)',
  async () => {
    const project = scratchProject();
    await followGuide('docs/guides/messages.md', project, {
      replace: { 4100: String(await freePort()) },
    });
    expect((await project.run('skein messages --id report-9')).stdout).toContain('"writer"');
  },
  TIMEOUT_MS,
);

test(
  'the users guide works as written',
  async () => {
    const project = scratchProject();
    await followGuide('docs/guides/users.md', project, {
      replace: { 4100: String(await freePort()) },
    });
    expect(await project.run('grep -rl "ends in 4242" .skein')).toMatchObject({
      code: 1,
      stdout: '',
    });
  },
  TIMEOUT_MS,
);

/**
 * Calls a tool for the last order that the conversation names, and then reports the tool's result.
 */
function supportModel({ messages }) {
  const last = messages.at(-1);
  if (last.role === 'tool') return { text: `Your order ${last.content}.` };
  const order = JSON.stringify(messages)
    .match(/\b[A-Z]-\d+/g)
    .at(-1);
  return {
    calls: [[JSON.stringify(last.content).includes('refund') ? 'refund' : 'track', { order }]],
  };
}

test.skipIf(!hasCurl)(
  'the guide to LLM agents works as written (needs curl)',
  async () => {
    const model = await modelServer(supportModel);
    const project = scratchProject();
    for (const name of ['ai', 'zod', '@ai-sdk', '@hono', '@openai']) {
      symlinkSync(
        join(import.meta.dirname, '../../node_modules', name),
        join(project.directory, '../node_modules', name),
      );
    }
    const port = String(await freePort());
    await followGuide('docs/guides/llm-agents.md', project, {
      env: { PORT: port },
      replace: { 3000: port, 'http://127.0.0.1:8080/v1': model.url },
    });
    expect(model.requests).toHaveLength(10); // two for each of five questions
  },
  TIMEOUT_MS,
);

test(
  'the testing guide works as written',
  () => followGuide('docs/guides/testing.md', scratchProject()),
  TIMEOUT_MS,
);
