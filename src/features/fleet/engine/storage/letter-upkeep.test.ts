import { expect, it, vi } from 'vitest';
import { HOT_INPUTS_MAX } from '../core/index.ts';
import { LetterUpkeep } from './letter-upkeep.ts';

it('at startup, discards the saved steps of dropped dead letters before it evicts those of the others from memory', async () => {
  const letters = Array.from({ length: 2 * HOT_INPUTS_MAX }, (_, i) => `letter-${i}`);
  const dropped = [letters[0], letters.at(-1)];
  const read = async (_, { keys }) =>
    keys.flatMap((key) => (dropped.includes(key.slice('own/'.length)) ? [] : [{ key }]));
  const sent = [];
  const upkeep = new LetterUpkeep({ read }, async (request) => void sent.push(request));
  const record = (letter) => ({
    actor: 'flow',
    table: 'retained',
    key: `job/${letter}`,
    value: JSON.stringify({ letter }),
  });
  upkeep.onCommitted(letters.map(record), true);
  upkeep.onCommitted([], false);
  await vi.waitUntil(() => sent.length === 3, 20_000);
  expect(sent).toEqual([
    ...dropped.map((letter) => ({ do: 'discard', letter })),
    { do: 'offload' },
  ]);
});
