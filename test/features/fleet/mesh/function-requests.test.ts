// What a function member and its caller accept from each other.
import { expect, onTestFinished, test, vi } from 'vitest';
import { functionMember } from '../../../../src/entry/member.ts';
import { FunctionCaller } from '../../../../src/features/fleet/mesh/members/function-calls.ts';
import { serveFunction, useSecret } from './functions.ts';
import { Switch } from './meshes.ts';

async function start() {
  useSecret();
  const caller = new FunctionCaller('edge');
  const cdn = await serveFunction(caller.publicKey());
  const step = { type: 'prepare', id: 'v1', contract: Switch.type, payload: { version: 1 } };
  return {
    cdn,
    call: (more = {}) =>
      caller.call('cdn', cdn.url, { ...step, ...more }, new AbortController().signal),
  };
}

test('a serverless member refuses a request that is unsigned, altered, stale, or for another fleet or member', async () => {
  const { cdn, call } = await start();
  expect(await call()).toMatchObject({ line: { type: 'prepared' }, prepared: 'routes-1' });
  const [sent] = cdn.requests;
  const otherKey = new FunctionCaller('staging').publicKey();
  const repeat = async (options, init = {}) => {
    const response = await functionMember({ ...cdn.options, ...options })(
      new Request(cdn.url, { ...sent, ...init }),
    );
    return `${response.status} ${await response.text()}`;
  };
  expect(await repeat({ fleetKey: [otherKey, cdn.options.fleetKey] })).toMatch(/^200/);
  expect(await repeat({}, { headers: {} })).toMatch(/^401 .*not signed/);
  expect(await repeat({}, { body: sent.body.replace('"version":1', '"version":2') })).toMatch(
    /^401 the signature/,
  );
  expect(await repeat({ fleetKey: otherKey })).toMatch(/^401 the signature/);
  expect(await repeat({ name: 'other' })).toMatch(/^401 .*another member/);
  const clock = vi.spyOn(Date, 'now').mockReturnValue(JSON.parse(sent.body).sentAt + 61_000);
  onTestFinished(() => clock.mockRestore());
  expect(await repeat({})).toMatch(/^401 .*stale/);
});

test('a serverless member commits no action that is late, has an invalid payload or has another contract', async () => {
  const { cdn, call } = await start();
  const commit = async (more) =>
    (await call({ type: 'commit', at: Date.now() - 1, ...more })).line.type;
  expect(await commit({})).toBe('missed');
  expect(await commit({ payload: {} })).toBe('failed');
  expect(await commit({ contract: 'app.intent.other.v1' })).toBe('failed');
  expect(cdn.calls).toEqual([]);
  for (const bad of [{ fleetKey: 'short' }, { fleetKey: [] }, { name: 7 }, { commit: undefined }]) {
    expect(() => functionMember({ ...cdn.options, ...bad })).toThrow(
      expect.objectContaining({ code: 'invalid-option' }),
    );
  }
});

test.for([
  [
    'redirects are not followed',
    () => new Response('', { status: 307, headers: { location: '/elsewhere' } }),
  ],
  ['more than 16777216 bytes', () => new Response('x'.repeat(2 ** 24 + 1))],
  ['did not answer as a function member', () => Response.json({ ok: true })],
  ['answered 500', () => new Response('', { status: 500 })],
])(
  'a bad HTTP response from a serverless member fails the call without a retry, with "%s"',
  async ([message, respond]) => {
    const { cdn, call } = await start();
    cdn.intercept = respond;
    await expect(call()).rejects.toThrow(message);
    expect(cdn.types).toEqual(['prepare']);
  },
);

test.each(['[1,-1]', '[1.5,1]', '[1,1e99]', '[1,1..]', '[1]'])(
  "rejects a serverless member's response that has the malformed spending report %s",
  async (line) => {
    const { cdn, call } = await start();
    cdn.intercept = async (handle) => new Response(`${line}\n${await (await handle()).text()}`);
    await expect(call()).rejects.toThrow('did not answer as a function member does');
  },
);
