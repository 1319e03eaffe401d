import { expect, test } from 'vitest';
import { BroadcastHistory, KEPT_MAX } from './broadcasts.ts';

test('returns the broadcasts that an agent missed, and counts those no longer retained', () => {
  const [one, two] = [new BroadcastHistory().and('one'), new BroadcastHistory().and('one').and('two')];
  expect(two.missedBy(0)).toEqual({ texts: ['one', 'two'], context: 0, left_out: 0 });
  expect(two.missedBy(one.context)).toEqual({ texts: ['two'], context: one.context, left_out: 0 });
  expect(two.missedBy(two.context)).toBeNull();
  expect(two.missedBy(12_345)).toBeNull();

  let many = two;
  for (let i = 0; i < KEPT_MAX; i++) many = many.and(`more ${i}`);
  expect(many.missedBy(0)).toMatchObject({ context: two.context, left_out: 2 });
  expect(many.missedBy(one.context)).toBeNull();
});

test('the retained broadcasts fit into one message', () => {
  const long = 'x'.repeat(100_000);
  const said = [long, long, long].reduce((all, text) => all.and(text), new BroadcastHistory());
  expect(said).toMatchObject({ leftOut: 1, kept: [{ text: long }, { text: long }] });
  expect(said.and('y'.repeat(260_000))).toMatchObject({ leftOut: 3 });
});
