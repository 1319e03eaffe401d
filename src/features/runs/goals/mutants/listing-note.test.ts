import { expect, it } from 'vitest';
import { listingNote } from './listing-note.ts';

it('adds an explanatory note only if the number of listed mutants differs from the number that survived', () => {
  expect(listingNote(5, 3, 7)).toMatch(
    /in which 5 survived \(3 listed\); the list has 7 more from other mutants/,
  );
  expect(listingNote(5, 3, 0)).toMatch(/5 survived \(3 listed\); only a few lines/);
  expect(listingNote(3, 3, 0)).toBeNull();
});
