import { expect, it } from 'vitest';
import { Publisher } from './publisher.ts';

const step = { at: 0, isOpen: false, hasWritten: false };
const publisher = new Publisher(null as never, () => undefined, { kept: 1 });
const many = (count, value) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`a${i}`, value]));

it.each([5, 17])(
  'rejects a stream chunk or a message status of %i MiB with an error that names the size limit',
  (mebibytes) => {
    const text = 'x'.repeat(mebibytes * 2 ** 20);
    expect(() => publisher.write(step, text)).toThrow(/a chunk.*4194304/);
    expect(() => publisher.setStatus(step, [text])).toThrow(/the status.*65536/);
  },
);

it('setAttributes rejects an invalid message attribute with a short error that names it', () => {
  const set = (changes) => () => publisher.setAttributes(step, changes);
  expect(set({ fine: 1, note: 'x'.repeat(257) })).toThrow(
    /"note" must be .* at most 256 characters, got 257 characters/,
  );
  expect(set({ when: new Date(0) })).toThrow(/"when" must be .*, got an object/);
  expect(set({ ['x'.repeat(2 ** 20)]: NaN })).toThrow(
    /^setAttributes: the attribute name "x{80}…" must .{0,100}$/,
  );
  expect(set([])).toThrow('must be an object');
});

it("setAttributes stops at the limit on a message's attributes, and does not count removals towards it", () => {
  const changes = Object.defineProperty(many(1000, 1), 'last', {
    enumerable: true,
    get: () => expect.fail('it was read'),
  });
  expect(() => publisher.setAttributes(step, changes)).toThrow(
    /a message has at most \d+ attributes$/,
  );
  expect(() => publisher.setAttributes(step, many(1000, null))).not.toThrow();
});
