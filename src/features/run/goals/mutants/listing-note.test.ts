import { expect, it } from 'vitest';
import { listingNote } from './listing-note.ts';

it('explains why ten lines are listed for five surviving mutants, and adds no note if the counts agree', () => {
  expect(listingNote(5, 3, 7)).toMatch(/in which 5 survived \(3 listed\); the list has 7 more from other mutants/);
  expect(listingNote(5, 3, 0)).toMatch(/5 survived \(3 listed\); only a few lines/);
  expect(listingNote(3, 3, 0)).toBeNull();
});
