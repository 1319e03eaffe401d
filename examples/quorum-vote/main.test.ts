import { once } from 'node:events';
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { blockOf, blocksOf, scratchProject } from '../../test/manual/examples.ts';

const command = blockOf(blocksOf('examples/quorum-vote/README.md'), { language: 'sh' });
const cwd = fileURLToPath(new URL('.', import.meta.url));

test('with a mock model, the vote ends once three of five reviewers agree, and the silent reviewer is aborted', async () => {
  const { code, stdout, stderr } = await scratchProject().run(command, { cwd });
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toContain('a scripted mock');
  expect(stdout).toMatch(/security +reject: A stolen token would be valid for a year\./);
  expect(stdout).toMatch(/Decision: reject, by 3 of 5\.\nAborted: .*operations/);
  expect(stdout).toMatch(/Result: the vote took \d+ ms, and waited for [34] of 5 reviewers\.\s*$/);
});

test('sends the API key to a configured endpoint, and reaches no decision on invalid votes', async () => {
  const keys = new Set();
  const server = createServer(({ headers }, response) => {
    keys.add(headers.authorization);
    const choices = [
      { message: { role: 'assistant', content: 'Perhaps.' }, finish_reason: 'stop' },
    ];
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ choices }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const env = {
    MODEL_BASE_URL: `http://127.0.0.1:${server.address().port}/v1`,
    MODEL: 'any',
    MODEL_API_KEY: 'dummy',
  };
  const { code, stdout, stderr } = await scratchProject().run(command, { cwd, env });
  expect(code, stdout + stderr).toBe(1);
  expect(stdout).toMatch(/failed: .*verdict[^]*No quorum: impossible/);
  expect(stdout).not.toContain('mock');
  expect([...keys]).toEqual(['Bearer dummy']);
});
