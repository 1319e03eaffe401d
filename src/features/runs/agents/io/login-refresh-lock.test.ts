import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { deferAbortUntilRefreshed, acquireRefreshLock } from './login-refresh-lock.ts';

const NOW = Date.now();
const jwt = (expiresAt: number) =>
  `e30.${Buffer.from(JSON.stringify({ exp: expiresAt / 1000 })).toString('base64url')}.`;

function machine(login: object) {
  const folder = temporaryDirectory('turn');
  const save = (content: object) =>
    writeFileSync(join(folder, 'auth.json'), JSON.stringify(content));
  save(login);
  return {
    save,
    take: (signal = new AbortController().signal) =>
      acquireRefreshLock([join(folder, 'auth.json')], signal, folder),
  };
}

test.each([
  ['Claude Code', { claudeAiOauth: { refreshToken: 'r', expiresAt: NOW + 60_000 } }, true],
  ['Claude Code', { claudeAiOauth: { refreshToken: 'r', expiresAt: NOW + 3_600_000 } }, false],
  ['Codex', { tokens: { refresh_token: 'r', access_token: jwt(NOW) } }, true],
  ['Codex', { tokens: { refresh_token: 'r', access_token: jwt(NOW + 3_600_000) } }, false],
  ['Codex', { tokens: { refresh_token: 'r' }, last_refresh: '2020-01-01T00:00:00Z' }, true],
  ['Gemini CLI and Qwen Code', { refresh_token: 'r', expiry_date: NOW }, true],
  ['OpenCode and pi', { openai: { refresh: 'r', expires: NOW }, other: { key: 'k' } }, true],
  ['an API key', { OPENAI_API_KEY: 'k' }, false],
])(
  'the login of %s, %j, takes the refresh lock only if its token is due for refresh (expected: %s)',
  async (_, login, isDue) => {
    const turn = await machine(login).take();
    turn?.end(false);
    expect(turn !== null).toBe(isDue);
  },
);

test("while an agent refreshes a login, other agents' starts and its own cancellation wait until the new token is saved", async () => {
  const { save, take } = machine({ refresh: 'first', expires: NOW });
  const stop = new AbortController();
  const turn = (await take())!;
  const [other, stopped] = [take(), deferAbortUntilRefreshed(stop.signal, turn)];
  stop.abort();
  expect(await take(AbortSignal.timeout(1))).toBeNull();
  expect(stopped.aborted).toBe(false);
  save({ refresh: 'second', expires: NOW + 3_600_000 });
  await turn.over;
  expect(await other).toBeNull();
  await expect.poll(() => stopped.aborted).toBe(true);
});

test('the refresh lock passes to the next agent if its holder ends without refreshing, unless the login proved unused', async () => {
  const { take } = machine({ refresh: 'unused', expires: NOW });
  const first = (await take())!;
  const second = take();
  first.end(false);
  (await second)!.end(true);
  expect(await take()).toBeNull();
});
