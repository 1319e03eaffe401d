import { expect, it } from 'vitest';
import { spellOut } from './invisible-text.ts';

it.each([
  ['zero-width characters', '200b 200c 200d 2060 feff ad 34f 180e'],
  ['tags', 'e0001 e0041 e007f'],
  ['variation selectors', 'fe00 fe0f 180b e0100 e01ef'],
  ['direction controls', '61c 200e 202e 2066'],
  ['fillers and blank symbols', '115f 1160 3164 ffa0 17b4 2800 1d159 16fe4'],
  ['other spaces and separators', 'a0 200a 3000 2028 2029'],
  ['controls and code points without a glyph', '0 d 1b 7f 9b d800 e000 ffff e0fff'],
])('replaces invisible %s with visible Unicode escapes', (_, codes) => {
  for (const code of codes.split(' ')) {
    expect(spellOut(`a${String.fromCodePoint(parseInt(code, 16))}b`)).toBe(`a\\u{${code}}b`);
  }
});

it('leaves visible text alone', () => {
  const text = 'Gru\u0308ße, 世界\tمرحبا 🙂\n';
  expect(spellOut(text)).toBe(text);
});
