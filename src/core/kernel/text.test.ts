import { execFileSync } from 'node:child_process';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { formatDuration } from './duration.ts';
import { editDistance } from './edit-distance.ts';
import { shellWord, singleQuoted } from './shell-quote.ts';

it('a real shell reads every quoted word back unchanged', () => {
  const random = fc.sample(
    fc.string({ unit: fc.constantFrom(...`ab {},.'"$\`\\*~#!\n;=é`.split('')) }),
    {
      seed: 1,
      numRuns: 300,
    },
  );
  const words = ['', '{a,b}', '{1..3}', '{task}', '~', "it's", ...random];
  for (const quote of [shellWord, singleQuoted]) {
    const printed = execFileSync('sh', ['-c', `printf '%s\\0' ${words.map(quote).join(' ')}`], {
      encoding: 'utf8',
    });
    expect(printed.split('\0').slice(0, -1)).toEqual(words);
  }
});

it('quotes brace expansions and leaves paths and placeholders bare', () => {
  expect(['src/a.ts', '{task}', '{a,b}', '{1..3}'].map(shellWord)).toEqual([
    'src/a.ts',
    '{task}',
    "'{a,b}'",
    "'{1..3}'",
  ]);
});

it('counts a transposition as one edit', () => {
  expect(editDistance('status', 'stauts')).toBe(1);
  expect(editDistance('kitten', 'sitting')).toBe(3);
  expect(editDistance('', 'run')).toBe(3);
});

it.each([
  [0.44, '0.4 ms'],
  [3, '3 ms'],
  [949, '949 ms'],
  [1500, '1.5 s'],
  [45_000, '45 s'],
  [59_600, '1 min'],
  [125_000, '2 min 5 s'],
  [11_100_000, '3 h 5 min'],
])('formats %d milliseconds as %s', (ms, text) => {
  expect(formatDuration(ms)).toBe(text);
});
