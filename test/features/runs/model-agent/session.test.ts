/**
 * A model agent continues its conversation in later attempts: real runs against an endpoint on
 * loopback.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { runInProcess, skein } from '../process.ts';
import { git, repository } from '../repositories.ts';
import { calls, type Endpoint, endpoint, fails, repliesWith } from './endpoint.ts';

const MARKER = 'zebra-4711';
const READ = calls(['read', { path: 'notes.txt' }]);
const answer = (text: string) => calls(['write', { path: 'answer.txt', text }]);

let server: Endpoint;
afterEach(() => {
  vi.unstubAllEnvs();
  return server.close();
});

function project(settings: object = {}): string {
  const top = repository('model-session', { 'notes.txt': `${MARKER}\n`, 'answer.txt': 'none\n' });
  const mine = { model: 'openai-compatible/test', baseUrl: server.url, ...settings };
  writeFileSync(join(top, 'skein.yaml'), JSON.stringify({ agents: { mine } }));
  return top;
}

const run = (top: string, ...flags: string[]) =>
  runInProcess(top, [
    'run',
    '-m',
    'Write the answer',
    '--agent',
    'mine',
    '--check',
    '! grep wrong answer.txt',
    '--evidence',
    'off',
    ...flags,
  ]);
const storedSessions = (top: string) =>
  execFileSync('sh', ['-c', 'find .skein -path "*/model-sessions/*.json" -exec cat {} +'], {
    cwd: top,
    encoding: 'utf8',
  });
const messagesOf = (request: number) => server.sent[request]!.body.messages;
const lastText = (request: number) => JSON.stringify(messagesOf(request).at(-1));

it('appends only the error to the conversation in a repair', async () => {
  server = await endpoint(
    READ,
    answer('wrong\n'),
    repliesWith('Done.'),
    answer('right\n'),
    repliesWith('Done.'),
  );
  const top = project();

  expect((await run(top)).code).toBe(0);

  expect(messagesOf(3).slice(0, -2)).toEqual(messagesOf(2));
  expect(lastText(3)).toContain('grep wrong answer.txt');
  expect(lastText(3)).not.toContain('Write the answer');
  expect(lastText(3)).not.toContain('have changed');
  expect(git(top, 'show', 'skein/1:answer.txt')).toContain('right');
});

it('starts a new conversation for a repair with resume: false', async () => {
  server = await endpoint(
    READ,
    answer('wrong\n'),
    repliesWith('Done.'),
    answer('right\n'),
    repliesWith('Done.'),
  );

  expect((await run(project({ context: { resume: false } }))).code).toBe(0);

  expect(JSON.stringify(messagesOf(3))).not.toContain(MARKER);
});

it('continues the conversation after a refusal has stopped the run', async () => {
  server = await endpoint(READ, fails(401), answer('right\n'), repliesWith('Done.'));
  const top = project();
  expect((await run(top)).code).toBe(4);

  expect((await runInProcess(top, ['resume'])).code).toBe(0);

  expect(JSON.stringify(messagesOf(2))).toContain(MARKER);
  expect(messagesOf(2).map(({ role }) => role)).toEqual([
    'system',
    'user',
    'assistant',
    'tool',
    'assistant',
    'user',
  ]);
});

it('continues the conversation after Skein was killed', async () => {
  server = await endpoint(READ, () => {}, answer('right\n'), repliesWith('Done.'));
  const top = project();
  const killed = skein(top, [
    'run',
    '-m',
    'Write the answer',
    '--agent',
    'mine',
    '--check',
    'true',
    '--evidence',
    'off',
  ]);
  await expect
    .poll(() => (server.sent.length === 2 ? storedSessions(top) : ''), { timeout: 90_000 })
    .toContain(MARKER);
  killed.kill('SIGKILL');
  await killed.ended;

  expect((await skein(top, ['resume']).ended).code).toBe(0);

  expect(JSON.stringify(messagesOf(2))).toContain(MARKER);
});

it('continues the conversation after a reply', async () => {
  server = await endpoint(
    READ,
    repliesWith('Which answer do you want?'),
    answer('right\n'),
    repliesWith('Done.'),
  );
  const top = project();
  const [{ id }] = JSON.parse((await run(top)).stdout).tasks;

  expect((await runInProcess(top, ['reply', id, '-m', 'The right one'])).code).toBe(0);

  expect(JSON.stringify(messagesOf(2))).toContain(MARKER);
  expect(lastText(2)).toContain('The right one');
});

it("stores the conversation without the run's secrets", async () => {
  const secret = 'sk-session-0123456789abcdef';
  vi.stubEnv('SERVICE_TOKEN', secret);
  server = await endpoint(answer('right\n'), repliesWith(`I used ${secret}.`));
  const top = project();

  await run(top, '--pass-env', 'SERVICE_TOKEN');

  const stored = storedSessions(top);
  expect(stored).toContain('I used ');
  expect(stored).not.toContain(secret);
});
