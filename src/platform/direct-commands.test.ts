import { expect, it, onTestFinished } from 'vitest';
import { callHostsDirectly, findDirectCall, offerDirectCalls } from './direct-commands.ts';

function offer(handle) {
  const withdraw = offerDirectCalls('a/store.db', handle);
  expect(findDirectCall('a/store.db')).toBeUndefined();
  onTestFinished(callHostsDirectly());
  onTestFinished(withdraw);
  return { call: findDirectCall('./a/store.db')!, withdraw };
}

it('an in-process command to a host copies its request and reply as a JSON round trip would', async () => {
  class Point {
    x = 1;
  }
  const value = {
    gone: undefined,
    list: [undefined, NaN, -0, () => 1],
    at: new Date(0),
    point: new Point(),
    own: JSON.parse('{"__proto__":1}'),
  };
  const received = [];
  const { call } = offer(async (request) => (received.push(request.value), { ok: true, value }));
  const answer = await call({ verb: 'echo', value }, 60_000);
  const expected = JSON.parse(JSON.stringify(value));
  expect(received[0]).toStrictEqual(expected);
  expect(answer).toStrictEqual({ ok: true, value: expected });
  expect(received[0].own).not.toBe(value.own);
});

it("an in-process command reports an error, a timeout and the host's exit as the command socket does", async () => {
  const { call, withdraw } = offer(({ verb }) =>
    verb === 'fail' ? Promise.reject(new Error('broken')) : new Promise(() => {}),
  );
  expect(await call({ verb: 'fail' }, 60_000)).toEqual({ ok: false, detail: 'broken' });
  expect(await call({ verb: 'hang' }, 1)).toContain('did not answer within 1 ms');
  const hanging = call({ verb: 'hang' }, 60_000);
  withdraw();
  expect(await hanging).toBe('ended before it answered');
  expect(findDirectCall('a/store.db')).toBeUndefined();
});
