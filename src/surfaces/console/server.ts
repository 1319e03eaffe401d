/** The files of the console's page. */
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { stripTypeScriptTypes } from 'node:module';
import { fileURLToPath } from 'node:url';
import { AGENT_STATES } from '../../features/mesh/index.ts';
import type { Boot } from './page/data.ts';
import { CONSOLE_STYLE } from './style.ts';
import { palette } from './theme.ts';

/** The page imports one file from outside its folder: the duration formatter. */
const SOURCE_ROOT = new URL('../../', import.meta.url);
const EXTENSION = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
const CLASSES = ['A edge', 'B serverless', 'C persistent', 'D GPU', 'E local', 'F people'];
const TYPES = { js: 'text/javascript', css: 'text/css', html: 'text/html; charset=utf-8' } as const;

const LIBRARY = 'htm/preact/standalone';
const IMPORTS = JSON.stringify({ imports: { [LIBRARY]: '/library' } });
export const PAGE_POLICY = [
  "default-src 'none'",
  `script-src 'self' 'sha256-${createHash('sha256').update(IMPORTS).digest('base64')}'`,
  "style-src 'self'",
  "connect-src 'self'",
  'img-src data:',
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join('; ');

interface Served {
  readonly type: string;
  readonly text: string;
}

export async function assetOf(path: string): Promise<Served | null> {
  if (path === '/') return { type: TYPES.html, text: PAGE_TEXT };
  if (path === '/console.css') return { type: TYPES.css, text: CONSOLE_STYLE };
  if (path === '/library') return { type: TYPES.js, text: await readFile(fileURLToPath(import.meta.resolve(LIBRARY)), 'utf8') };
  const name = /^\/(page\/[a-z]+|kernel\/duration)\.(?:ts|js)$/.exec(path)?.[1];
  if (name === undefined) return null;
  const file = new URL(`${name}.${EXTENSION}`, name.startsWith('page/') ? import.meta.url : SOURCE_ROOT);
  const text = await readFile(file, 'utf8').catch(() => null);
  if (text === null) return null;
  return { type: TYPES.js, text: EXTENSION === 'ts' ? stripTypeScriptTypes(text) : text };
}

const BOOT: Boot = { palettes: [palette(0), palette(1)], states: AGENT_STATES, classes: CLASSES };
const PAGE_TEXT = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1"><title>Skein console</title><link rel="icon" href="data:,"><link rel="stylesheet" href="/console.css"><script type="importmap">${IMPORTS}</script><script type="application/json" id="boot">${JSON.stringify(BOOT)}</script><script type="module" src="/page/app.${EXTENSION}"></script></head>
<body><div id="app"></div><noscript>The console needs JavaScript; skein top and skein status show the same in a terminal.</noscript></body></html>
`;
