import { once } from 'node:events';
import { expect, it } from 'vitest';
import { openCrypto } from '../embedded/index.ts';
import { NatsLine } from './line.ts';

const { crypto } = await openCrypto();
const [there, back] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];

/** Two ends; `between` carries what the first one says. */
function line(between: (piece: Uint8Array, to: NatsLine) => void) {
  const heard: string[] = [];
  const ends: string[] = [];
  const onClosed = (): void => {};
  const b: NatsLine = new NatsLine({ crypto, publish: (piece) => a.receivePiece(piece), onClosed });
  const a: NatsLine = new NatsLine({ crypto, publish: (piece) => between(piece, b), onClosed });
  b.on('data', (bytes: Uint8Array) => heard.push(Buffer.from(bytes).toString()));
  b.on('error', (error: NodeJS.ErrnoException) => ends.push(error.code!));
  a.on('error', () => {}).resume();
  a.open({ send: there, receive: back });
  b.open({ send: back, receive: there });
  return { a, b, heard, ends };
}
const turn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

it('a byte stream over NATS delivers in order, splits large writes and signals its end', async () => {
  const { a, b, heard } = line((piece, to) => to.receivePiece(piece));
  a.write('one');
  a.write('x'.repeat(600_000));
  a.end('two');
  await Promise.all([once(a, 'close'), once(b, 'close')]);
  expect(heard[0]).toBe('one');
  expect(heard.slice(1, -1).join('').length).toBe(600_000);
  expect(heard.at(-1)).toBe('two');
});

it('a byte stream over NATS closes with ECONNRESET once a later chunk shows that one was lost', async () => {
  let number = 0;
  const { a, heard, ends } = line((piece, to) => (number += 1) !== 2 && to.receivePiece(piece));
  a.write('one');
  a.write('lost');
  await turn();
  expect(ends).toEqual([]);
  a.write('three');
  await turn();
  expect(heard).toEqual(['one']);
  expect(ends).toEqual(['ECONNRESET']);
});

it('a byte stream over NATS ignores duplicate, corrupted and foreign chunks', async () => {
  const { a, heard, ends } = line((piece, to) => {
    for (const at of [0, 7, 20]) {
      const bent = piece.slice();
      bent[at]! ^= 1;
      to.receivePiece(bent);
    }
    to.receivePiece(new Uint8Array(4));
    to.receivePiece(piece);
    to.receivePiece(piece);
  });
  a.write('one');
  a.write('two');
  await turn();
  expect(heard).toEqual(['one', 'two']);
  expect(ends).toEqual([]);
});
