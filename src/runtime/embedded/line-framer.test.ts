import { expect, it } from 'vitest';
import { LineFramer } from './line-framer.ts';

it('finds the same lines for every chunk size, also in a reused buffer', () => {
  const bytes = Buffer.from('é😀\n\n12345678\n123456789 and more\nnext\r\nlast');
  for (let size = 1; size <= bytes.length; size++) {
    const [framer, chunk, lines] = [new LineFramer(8), Buffer.alloc(size), [] as (string | null)[]];
    for (let at = 0; at < bytes.length; at += size) {
      lines.push(...framer.push(chunk.subarray(0, bytes.copy(chunk, 0, at))));
    }
    expect([...lines, framer.end()]).toEqual(['é😀', '', '12345678', null, 'next\r', 'last']);
  }
});

it('reports a line over the length limit before its end arrives, and buffers none of it', () => {
  const framer = new LineFramer(2);
  expect(framer.push(Buffer.from('abc'))).toEqual([null]);
  expect(framer.push(Buffer.from('def'))).toEqual([]);
  expect(framer.end()).toBe('');
});
