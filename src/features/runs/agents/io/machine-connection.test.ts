import { PassThrough } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { MachineConnection } from './machine-connection.ts';

/** Two pairs of streams. After `cutAfter(n)`, only n more bytes arrive in each direction. */
function cable() {
  const [near, far] = [0, 1].map(() => ({
    readable: new PassThrough(),
    writable: new PassThrough(),
  }));
  const left = [Infinity, Infinity];
  for (const [i, [from, to]] of [
    [near, far],
    [far, near],
  ].entries()) {
    from.writable.on('data', (chunk) => {
      if (left[i] > 0) to.readable.write(chunk.subarray(0, Math.min(left[i], chunk.length)));
      left[i] -= chunk.length;
    });
  }
  return { near, far, cutAfter: (bytes) => left.fill(bytes) };
}

it.each([0, 5, 20, 33, 70])(
  'delivers each message once and in order across cuts after %i bytes',
  async (bytes) => {
    let link = cable();
    const heard = { near: [], far: [] };
    const ends = ['near', 'far'].map(
      (side) =>
        new MachineConnection(link[side], {
          onMessage: ({ n }, body) => heard[side].push(`${n}:${body.toString()}`),
          onLost() {},
        }),
    );
    const sent = [];
    const send = async (count) => {
      for (let i = 0; i < count; i++) {
        for (const end of ends) end.send({ n: sent.length }, Buffer.from('body'));
        sent.push(`${sent.length}:body`);
      }
      await turn();
    };

    for (let cuts = 0; cuts < 3; cuts++) {
      await send(2);
      link.cutAfter(bytes);
      await send(4);
      link = cable();
      ends[1].reattach(link.far, 'answers');
      ends[0].reattach(link.near, 'calls');
    }
    await send(1);

    await expect.poll(() => heard).toEqual({ near: sent, far: sent });
    await expect.poll(() => ends.some((end) => end.hasUnacknowledged)).toBe(false);
    for (const end of ends) end.close();
  },
);
