import { afterEach, describe, expect, it, vi } from 'vitest';
import { ClusterSeal } from './message-seal.ts';

const MESSAGE = Buffer.from('a request');

function members() {
  const stored = { generation: 1, key: Buffer.alloc(32, 1), skewMs: 0 };
  const member = () => new ClusterSeal({ ...stored }, async () => ({ ...stored }));
  return { stored, sender: member(), receiver: member() };
}

describe('the encryption of messages between nodes', () => {
  afterEach(() => vi.useRealTimers());

  it('refuses a message with any byte changed or cut off', async () => {
    const { sender, receiver } = members();
    const sealed = await sender.seal(MESSAGE, 'to b');
    for (let at = 0; at < sealed.length; at++) {
      await expect(receiver.open(sealed.with(at, sealed[at] ^ 1), 'to b')).rejects.toThrow(
        /not sealed/,
      );
      await expect(receiver.open(sealed.subarray(0, at), 'to b')).rejects.toThrow(/not sealed/);
    }
    await expect(receiver.open(sealed, 'to c')).rejects.toThrow(/not sealed/);
    expect(await receiver.open(sealed, 'to b')).toEqual(MESSAGE);
  });

  it('accepts messages out of order, but rejects a replay, even after thousands of others, and a message over 60 s old', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    const { sender, receiver } = members();
    const [first, second] = [await sender.seal(MESSAGE, ''), await sender.seal(MESSAGE, '')];
    for (const sealed of [second, first]) await receiver.open(sealed, '');
    await expect(receiver.open(first, '')).rejects.toThrow(/repeat/);
    for (let i = 0; i < 8200; i++) await receiver.open(await sender.seal(MESSAGE, ''), '');
    await expect(receiver.open(first, '')).rejects.toThrow(/repeat/);
    const late = await sender.seal(MESSAGE, '');
    vi.advanceTimersByTime(61_000);
    await expect(receiver.open(late, '')).rejects.toThrow(/60 s from the present/);
  });

  it('refuses a message encrypted with the key from before a revocation', async () => {
    const { stored, sender, receiver } = members();
    const old = await sender.seal(MESSAGE, '');
    Object.assign(stored, { generation: 2, key: Buffer.alloc(32, 2) });
    await Promise.all([sender.refresh(), receiver.refresh()]);
    await expect(receiver.open(old, '')).rejects.toThrow(/present key/);
    expect(await receiver.open(await sender.seal(MESSAGE, ''), '')).toEqual(MESSAGE);
  });
});
