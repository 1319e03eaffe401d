import * as fc from 'fast-check';
import stringWidth from 'string-width';
import { describe, expect, test } from 'vitest';
import { bytes, displayWidth, clean, clip, money, styleFor, table } from './terminal.ts';
import { formatDuration } from '../../core/kernel/duration.ts';

const style = (env: Record<string, string> = {}, over = {}): ReturnType<typeof styleFor> =>
  styleFor({ isTTY: true, columns: 80, colors: 24, ...over }, { LANG: 'C.UTF-8', ...env }, 'linux');

const anything = fc
  .array(fc.integer({ min: 0, max: 0x10_ff_ff }))
  .map((codes) => String.fromCodePoint(...codes));

describe('a terminal', () => {
  test('has no colour with NO_COLOR, without a terminal, or when it is dumb', () => {
    expect(style().paint('alarm', 'x')).toBe('\u001b[38;5;202mx\u001b[0m');
    expect(style({}, { colors: 4 }).paint('conflict', 'x')).toBe('\u001b[35mx\u001b[0m');
    for (const plain of [
      style({ NO_COLOR: '1' }),
      style({ TERM: 'dumb' }),
      style({}, { isTTY: false, colors: 1 }),
    ]) {
      expect(plain.paint('alarm', 'x')).toBe('x');
    }
    expect(style({ NO_COLOR: '' }).paint('strong', 'x')).not.toBe('x');
  });

  test('has symbols only where the locale can show them', () => {
    expect(style().unicode).toBe(true);
    expect(style({ LC_ALL: 'C' }).unicode).toBe(false);
    expect(style({ SKEIN_ASCII: '1' }).unicode).toBe(false);
  });

  test('is protected from control sequences in agent output', () => {
    const dirty = '\u001b[2J\u001b]0;owned\u0007red\u001b[31m\r\nline\u202etext\u0000';
    expect(clean(dirty)).toBe('red line text ');
    fc.assert(fc.property(anything, (text) => !/[\p{Cc}\u202a-\u202e]/u.test(clean(text))));
  });

  test('wide letters count two columns, combining ones none', () => {
    expect(displayWidth('abc')).toBe(3);
    expect(displayWidth('日本')).toBe(4);
    expect(displayWidth('e\u0301')).toBe(1);
    expect(displayWidth('👍')).toBe(2);
  });

  test('an emoji takes two columns, however many code points it has', () => {
    expect(['\u2705', '👍🏽', '👩‍👩‍👧', '🇳🇴', '❤️'].map(displayWidth)).toEqual([2, 2, 2, 2, 2]);
  });

  test('displayWidth agrees with the string-width library for every character below U+2800', () => {
    for (let code = 0; code < 0x28_00; code++) {
      const char = String.fromCodePoint(code);
      if (displayWidth(char) !== stringWidth(char)) expect.fail(`U+${code.toString(16)}`);
    }
  });

  test('clipping keeps whole graphemes and never exceeds the width', () => {
    expect(clip(style(), 'a👍🏽👩‍👩‍👧b', 4)).toBe('a👍🏽…');
    expect(clip(style({ SKEIN_ASCII: '1' }), '日本語', 2)).toBe('日');
    const graphemes = fc.array(
      fc.constantFrom('a', ' ', 'e\u0301', '日', '\u2705', '👍🏽', '👩‍👩‍👧', '🇳🇴', '✓'),
    );
    fc.assert(
      fc.property(graphemes, fc.nat(12), (parts, width) => {
        const clipped = clip(style(), parts.join(''), width);
        expect(displayWidth(clipped)).toBeLessThanOrEqual(width);
        expect(['', ...parts.map((_, i) => parts.slice(0, i + 1).join(''))]).toContain(
          clipped.replace(/…$/, ''),
        );
      }),
    );
  });

  test('a table stays within its width as long as a column can shrink', () => {
    const word = fc.string({ maxLength: 60 }).map((text) => clean(text));
    fc.assert(
      fc.property(
        fc.array(word, { minLength: 1, maxLength: 5 }),
        fc.constantFrom(60, 80, 120),
        (titles, width) => {
          const rows = titles.map((title) => [
            { text: '+' },
            { text: 'T1' },
            { text: title },
            { text: '1 file' },
          ]);
          for (const line of table({ ...style({ NO_COLOR: '1' }), width }, rows, [2])) {
            expect(displayWidth(line)).toBeLessThanOrEqual(width);
          }
        },
      ),
    );
    expect(clip(style(), 'speed up the lexer', 10)).toBe('speed up …');
    expect(clip(style({ SKEIN_ASCII: '1' }), 'speed up the lexer', 10)).toBe('speed u...');
  });

  test('formats numbers in human-readable form', () => {
    expect(formatDuration(800)).toBe('800 ms');
    expect(formatDuration(3100)).toBe('3.1 s');
    expect(formatDuration(252_000)).toBe('4 min 12 s');
    expect(formatDuration(600_000)).toBe('10 min');
    expect(formatDuration(7_500_000)).toBe('2 h 5 min');
    expect(money(0)).toBe('$0.00');
    expect(money(420_000)).toBe('$0.42');
    expect(money(1234)).toBe('$0.0012');
    expect(money(5_000_000)).toBe('$5.00');
    expect(bytes(null)).toBe('unknown');
    expect(bytes(999)).toBe('999 B');
    expect(bytes(1_200_000_000)).toBe('1.2 GB');
  });
});
