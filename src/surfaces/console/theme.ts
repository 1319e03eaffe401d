/** The colours of the console and the HTML report, for the light and the dark theme. */

/**
 * The light and the dark value of each CSS custom property.
 *
 * `bg`, `panel` and `raise` are backgrounds, `line` is for borders, and `ink` is for text. The
 * state colours are named after the states of mesh agents and circuit breakers, but are used
 * everywhere: `ready` is healthy, `transit` is in progress, and `open` is a failure. `X-ink` is
 * text in the colour X, and `on-X` is text on it. `new` and `old` mark added and removed lines of a
 * diff.
 */
export const TOKENS: Readonly<Record<string, readonly [light: string, dark: string]>> = {
  bg: ['#f6f8f9', '#0a0d10'],
  panel: ['#ffffff', '#10151a'],
  raise: ['#eef2f4', '#182027'],
  line: ['#dfe5e9', '#1f282f'],
  line2: ['#c3cdd3', '#2d3941'],
  ink: ['#10191f', '#e8eef1'],
  ink2: ['#475863', '#a3b3bc'],
  ink3: ['#566873', '#84959f'],
  ready: ['#3d8fb0', '#2a7897'],
  'ready-ink': ['#0f6a89', '#6fc3df'],
  transit: ['#bd8200', '#f2b63c'],
  'transit-ink': ['#8a5800', '#f2b63c'],
  conflict: ['#9a1594', '#c86bff'],
  'conflict-ink': ['#8a1285', '#d9a6ff'],
  open: ['#b3200f', '#ef5a34'],
  'open-ink': ['#a32410', '#ff8a6b'],
  frozen: ['#24465a', '#cfe3ee'],
  lost: ['#c9d1d6', '#39424a'],
  ghost: ['#8b9aa3', '#5b6b75'],
  'on-ready': ['#04181f', '#ffffff'],
  'on-check': ['#ffffff', '#04181f'],
  'on-transit': ['#1a1200', '#1a1200'],
  new: ['#e3f1f6', '#0f2631'],
  'new-word': ['#b5dceb', '#1c4c62'],
  old: ['#eceff1', '#181d22'],
  'old-word': ['#d5dbdf', '#333d45'],
};
