import { expect, it } from 'vitest';
import { ConflictedText } from './resolutions.ts';

const conflict = (ours: string, theirs: string): string => `<<<<<<< A\n${ours}=======\n${theirs}>>>>>>> B\n`;
const TWO = `top\n${conflict('a\n', 'b\n')}Title\n=======\n${conflict('c\n', 'd\n')}`;

it.each([
  ['both sides kept', TWO, 'top\na\nb\nTitle\n=======\nd\nc\n', false, null],
  ['both sides combined', TWO, 'top\nab\nTitle\n=======\ncd\n', false, null],
  ['one conflict of two decided for a side', TWO, 'top\na\nb\nTitle\n=======\n  d\r\n\n', false, 'theirs'],
  ['a separator left', TWO, 'top\na\n=======\nb\nTitle\n=======\nc\nd\n', true, null],
  ['a marker commented out', TWO, 'top\n// <<<<<<< A\na\nb\nTitle\n=======\nc\nd\n', true, null],
  ['a side that includes the other', conflict('a\nb\n', 'a\n'), 'a\nb\n', false, null],
  ['only the side that the other includes', conflict('a\nb\n', 'a\n'), 'a\n', false, 'theirs'],
  ['a deletion that wins over an edit', `x\n${conflict('', 'b\n')}y\n`, 'x\ny\n', false, 'ours'],
])(
  'determines whether a conflict resolution leaves markers or keeps only one side: %s',
  (_, marked, result, hasMarkers, onlySide) => {
    const text = new ConflictedText(marked, { ours: 'A', theirs: 'B' });
    expect(text.hasMarkers(result)).toEqual(hasMarkers);
    expect(text.onlySide(result)).toEqual(onlySide);
  },
);
