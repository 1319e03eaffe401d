import { expect, it } from 'vitest';
import { Archive } from './archive.ts';

it("deletes a fleet's output after its retention period only once the sinks that export it no longer need it", () => {
  const [archive, out] = [new Archive(undefined, undefined, true), { put() {}, timer() {} }];
  for (let n = 0; n < 10; n++) archive.publish({}, out);
  archive.expireOutputs(8, 0, out);
  expect(archive.range).toEqual({ first: 1, last: 10 });
  archive.releaseOutputs(5, 0, out);
  expect(archive.range).toEqual({ first: 6, last: 10 });
  archive.releaseOutputs(10, 0, out);
  expect(archive.range).toEqual({ first: 9, last: 10 });
});
