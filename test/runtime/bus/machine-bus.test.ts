/** A host whose place as the hub was taken while it hung. */
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { MachineBus, SocketHub, SqliteRegister } from '../../../src/runtime/embedded/index.ts';
import { read, swap } from '../../core/ports/register.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { CHILD, HUB, member, nameOf, testEnvelope } from './terms.ts';

const WAITING = 16 * 256; // for more turns than the change takes

it('messages that a host admitted as the hub still verify after it becomes a spoke', async () => {
  const sockets = temporaryDirectory('machine');
  const register = new SqliteRegister({ path: join(sockets, 'register.db'), realm: 'r' });
  const shared = { now: Date.now, onUndelivered: () => {} };
  const path = join(sockets, 'next.sock');
  const next = new SocketHub({ ...shared, path, identity: member(CHILD).identity });
  await next.listen();
  const bus = await MachineBus.open({
    ...shared,
    register,
    sockets,
    identity: member(HUB).identity,
  });
  onTestFinished(async () => {
    await bus.close();
    await next.close();
    register.close();
  });
  const verdicts: string[] = [];
  bus.attach(
    nameOf(HUB),
    (envelope) =>
      verdicts.push(`${bus.role} ${bus.verify(envelope, false)?.reason ?? 'believes'}`) > 0,
  );
  for (let n = 0; n < WAITING; n++) bus.send(testEnvelope(nameOf(CHILD), nameOf(HUB), n));
  await swap(
    register,
    'hub',
    (await read(register, 'hub'))!.revision,
    JSON.stringify({ host: nameOf(CHILD), path }),
  );
  while (verdicts.length < WAITING) await turn();
  expect([...new Set(verdicts)]).toEqual(['hub believes', 'spoke believes']);
});

it('follows a change of the hub that arrives during an election', async () => {
  const sockets = temporaryDirectory('machine');
  const register = new SqliteRegister({ path: join(sockets, 'register.db'), realm: 'r' });
  const shared = { now: Date.now, onUndelivered: () => {} };
  const path = join(sockets, 'next.sock');
  const next = new SocketHub({ ...shared, path, identity: member(CHILD).identity });
  await next.listen();
  const bus = await MachineBus.open({
    ...shared,
    register,
    sockets,
    identity: member(HUB).identity,
  });
  onTestFinished(async () => {
    await bus.close();
    await next.close();
    register.close();
  });
  const first = await read(register, 'hub');
  const slowRead = Promise.withResolvers();
  vi.spyOn(register, 'read').mockImplementationOnce((_key, done) => slowRead.resolve(done));
  await swap(register, 'hub', first.revision, JSON.stringify({ host: nameOf(CHILD), path }));
  const answer = await slowRead.promise;
  // The second hub resigns before the election learns of it, but still accepts connections.
  const second = await read(register, 'hub');
  await swap(register, 'hub', second.revision, null);
  register.refresh();
  answer(null, second);
  await expect
    .poll(() => read(register, 'hub'), { timeout: 10_000 })
    .toMatchObject({ value: expect.stringContaining(nameOf(HUB)) });
});
