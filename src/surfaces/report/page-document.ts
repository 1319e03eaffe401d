/**
 * Wraps the body of a mesh's report in a self-contained document, whose policy admits only its own
 * style and script.
 */
import { createHash } from 'node:crypto';
import { type Markup, markup } from './markup.ts';
import { STYLE } from './style.ts';

const SCRIPT = `const root = document.documentElement;
root.classList.add('js');
const toggleTheme = () => {
  const theme = root.dataset.theme ?? (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light');
  root.dataset.theme = theme === 'dark' ? 'light' : 'dark';
};
document.querySelector('[data-do=theme]').onclick = toggleTheme;
onkeydown = (event) => {
  if (event.key === 't' && !event.ctrlKey && !event.metaKey && !event.altKey) toggleTheme();
};
onbeforeprint = () => document.querySelectorAll('details').forEach((each) => (each.open = true));`;
const cspHash = (text: string): string =>
  `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

/** `body` must have a theme button. */
export function pageDocument(headline: string, body: Markup, ownStyle: string): string {
  const style = STYLE + ownStyle;
  const policy = `default-src 'none'; style-src ${cspHash(style)}; script-src ${cspHash(SCRIPT)}; img-src data:; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'`;
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta http-equiv="Content-Security-Policy" content="${policy}"><meta name="viewport" content="width=device-width, initial-scale=1"><meta name="color-scheme" content="light dark"><meta name="referrer" content="no-referrer"><title>${String(markup`${headline}`)} · Skein</title><link rel="icon" href="data:,"><style>${style}</style></head>
<body>${String(body)}<script>${SCRIPT}</script></body></html>
`;
}
