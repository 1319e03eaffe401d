/** The grammar of operator sentences. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { isChange } from '../../../../src/features/fleet/mesh/natural-language/calls.ts';
import {
  nearestCommands,
  parseSentence,
} from '../../../../src/features/fleet/mesh/natural-language/grammar.ts';
import { scaled, SEED, tiered } from '../../../seeds.ts';
import { NO, REFUSED, UNDERSTOOD, YES } from './sentences-table.ts';

function meaningOf(sentence) {
  const reading = parseSentence(sentence);
  if (reading.kind !== 'calls') return reading.kind;
  return reading.calls
    .map(({ tool, input }) => [tool, ...Object.values(input)].join(' '))
    .join('; ');
}

test.each([
  ...UNDERSTOOD,
  ...YES.map((sentence) => [sentence, 'yes']),
  ...NO.map((sentence) => [sentence, 'no']),
  ...REFUSED.map((sentence) => [sentence, 'refused']),
])('the natural-language command <%s> is parsed as %s', (sentence, meaning) => {
  expect(meaningOf(sentence)).toBe(meaning);
});

test('a negation or an unknown qualifier is never ignored in a command or a confirmation', () => {
  const changes = UNDERSTOOD.map(([sentence]) => sentence).filter((sentence) =>
    parseSentence(sentence).calls.some(isChange),
  );
  const known = [
    'not',
    'never',
    "don't",
    'do not',
    'no',
    'no,',
    'only',
    'unless it fails',
    'if idle',
    'tomorrow',
    'maybe',
    'half of',
  ];
  const insertion = fc.oneof(fc.constantFrom(...known), fc.stringMatching(/^z[a-z]{2,8}$/));
  const property = fc.property(
    fc.constantFrom(...changes, ...YES),
    insertion,
    fc.nat(),
    (sentence, inserted, position) => {
      const words = sentence.split(/ +/);
      const altered = words.toSpliced(position % (words.length + 1), 0, inserted).join(' ');
      fc.pre(!altered.includes(' but not ')); // it means the same as "but"
      expect(meaningOf(altered), altered).not.toBe(meaningOf(sentence));
      // The word may only become part of a message, where the plan shows it.
      const { kind, calls } = parseSentence(altered);
      if (kind === 'calls') expect(JSON.stringify(calls), altered).toContain(inserted);
    },
  );
  fc.assert(property, { seed: Number(SEED), numRuns: scaled(tiered(300, 3_000), 100_000) });
});

test('long and repetitive natural-language commands are refused', () => {
  for (const part of [
    'sector 1, ',
    '1, ',
    'everything and ',
    'heal it and ',
    'all agents in class a and ',
    'now ',
  ]) {
    expect(meaningOf(`freeze ${part.repeat(1_900 / part.length)}x`)).toBe('refused');
  }
  for (const part of ['no ', 'ok ', 'please ', "don't do it "]) {
    expect(meaningOf(`${part.repeat(1_900 / part.length)}x`)).toBe('refused');
  }
  expect(parseSentence(`tell everyone "${'x'.repeat(2_000)}"`).why).toContain(
    'at most 2000 characters',
  );
});

test('the refusal of a natural-language command names its cause and the nearest commands, without guessing a target', () => {
  expect(parseSentence('freeze sector 1 if it is slow').why).toBe(
    'conditions and times are not supported',
  );
  expect(nearestCommands('stop the mesh')).toEqual(['skein halt fleet/NAME']);
});
