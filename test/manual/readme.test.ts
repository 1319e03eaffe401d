import { expect, it } from 'vitest';
import { blockOf, blocksOf } from './examples.ts';

it("the README's fleet is the one that the fleets guide runs", () => {
  const fleetIn = (page) => blockOf(blocksOf(page), { file: 'fleet.ts' }).text;
  expect(fleetIn('README.md')).toBe(fleetIn('docs/guides/fleets.md'));
});
