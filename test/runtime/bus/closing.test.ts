/**
 * A spoke between `close` and the end of its socket, when its host may already have wiped its keys.
 */
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SocketHub, SocketSpoke } from '../../../src/runtime/embedded/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { CHILD, HUB, member, nameOf, testEnvelope } from './terms.ts';

it('a closed spoke does not use its keys to renew its session', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const directory = temporaryDirectory('bus');
  const shared = { path: join(directory, 'bus.sock'), now: Date.now, onUndelivered() {} };
  const hub = new SocketHub({ ...shared, identity: member(HUB).identity });
  onTestFinished(async () => {
    await hub.close();
    vi.useRealTimers();
  });
  await hub.listen();
  const heard = new Promise((resolve) => hub.attach(nameOf(HUB), () => (resolve(null), true)));
  const { identity } = member(CHILD);
  const signer = vi.fn(identity.signer);
  const spoke = new SocketSpoke({ ...shared, identity: { ...identity, signer }, hub: nameOf(HUB) });
  spoke.send(testEnvelope(nameOf(CHILD), nameOf(HUB), 1));
  await heard;
  const usesKeys = () => {
    signer.mockClear();
    vi.advanceTimersByTime(1000);
    return signer.mock.calls.length > 0;
  };

  expect(usesKeys()).toBe(true);
  spoke.close();
  expect(usesKeys()).toBe(false); // the socket reports its end only in a later turn
});
