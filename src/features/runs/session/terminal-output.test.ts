import { expect, it } from 'vitest';
import { outputFilter } from './terminal-output.ts';

/** The filtered text for every division of the input into two chunks. */
function results(input) {
  const bytes = Buffer.from(input);
  const filtered = (at, filter = outputFilter()) =>
    filter(bytes.subarray(0, at)) + filter(bytes.subarray(at));
  return new Set([...bytes.keys()].map((at) => filtered(at)));
}

it.each([
  '\u001B[1;38;5;12mé字\u001B[0m\r\n\u0007',
  '\u001B[?1049h\u001B[6n\u001B[>1u\u001B[2 q\u001B7\u001B(B',
  '\u001B]0;title\u0007\u001B]8;;https://example.org\u001B\\link\u001B]11;?\u001B\\',
])('passes %j', (input) => {
  expect(results(input)).toEqual(new Set([input]));
});

it.each([
  ['a report of the title', '\u001B[21t'],
  ['the clipboard', '\u001B]52;c;bHMK\u0007'],
  ['a query that is echoed', '\u001BP$qls\u001B\\'],
  ['a graphics command', '\u001B_Gi=1\u001B\\'],
  ['the answerback', '\u0005'],
  ['an 8-bit control', '\u009B'],
])('removes %s', (_, sequence) => {
  expect(results(`a${sequence}b`)).toEqual(new Set(['ab']));
});

it('lets no sequence form from the parts around a removed one', () => {
  expect(results('\u001B[2\u00051t.')).toEqual(new Set(['[21t.']));
  expect(results('\u001B\u001B[21t[21t.')).toEqual(new Set(['[21t.']));
});
