import { expect, it } from 'vitest';
import { blockOf, blocksOf } from './examples.ts';

it("the README's fleet is the one that the fleets guide runs", () => {
  const fleetIn = (page) => blockOf(blocksOf(page), { file: 'fleet.ts' }).text;
  expect(fleetIn('README.md')).toBe(fleetIn('docs/guides/fleets.md'));
});

it("the README's run is the one that the guide to web applications makes", () => {
  const runIn = (page) =>
    ['skein run -m', 'ready  1 of 1 task'].map(
      (containing) => blockOf(blocksOf(page), { containing }).text,
    );
  expect(runIn('README.md')).toEqual(runIn('docs/guides/applications.md'));
});
