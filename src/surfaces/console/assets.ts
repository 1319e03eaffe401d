/** The files of the console's page, and the content security policy under which they run. None of them holds data. */
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { stripTypeScriptTypes } from 'node:module';
import { AGENT_STATES } from '../../features/mesh/index.ts';
import type { Boot } from './page/data.ts';
import { CONSOLE_STYLE } from './style.ts';
import { palette } from './theme.ts';

const EXTENSION = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
const LIBRARY = 'htm/preact/standalone';
/** The graph layout needs only `assert` of the kernel, most of which does not run in a browser. */
const IMPORTS = JSON.stringify({
  imports: { [LIBRARY]: '/library', [`/core/kernel/index.${EXTENSION}`]: `/core/kernel/assert.${EXTENSION}` },
});
const MODULE = /^\/(page(?:\/[a-z][a-z\d-]*)+|core\/kernel\/(?:duration|assert)|core\/structures\/(?:dag|layered))\.(?:ts|js)$/;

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

export interface Asset {
  readonly type: string;
  readonly text: string;
}

const modules = new Map<string, string>();

/** Null for a path that is no file of the page. */
export async function assetOf(path: string): Promise<Asset | null> {
  if (path === '/') return { type: 'text/html; charset=utf-8', text: PAGE };
  if (path === '/console.css') return { type: 'text/css', text: CONSOLE_STYLE };
  const name = path === '/library' ? LIBRARY : MODULE.exec(path)?.[1];
  if (name === undefined) return null;
  const text = modules.get(name) ?? (await readModule(name));
  if (text === null) return null;
  modules.set(name, text);
  return { type: 'text/javascript', text };
}

async function readModule(name: string): Promise<string | null> {
  if (name === LIBRARY) return readFile(new URL(import.meta.resolve(LIBRARY)), 'utf8');
  const file = new URL(`${name.startsWith('page/') ? '.' : '../..'}/${name}.${EXTENSION}`, import.meta.url);
  const text = await readFile(file, 'utf8').catch(() => null);
  return text !== null && EXTENSION === 'ts' ? stripTypeScriptTypes(text) : text;
}

const CLASSES = ['A edge', 'B serverless', 'C persistent', 'D GPU', 'E local', 'F people'];
const BOOT: Boot = { palettes: [palette(0), palette(1)], states: AGENT_STATES, classes: CLASSES };
const ICON = encodeURIComponent(
  '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><path d="M13 8h0M8 5h0M8 11h0M3 2h0M3 14h0" stroke="#3d8fb0" stroke-width="4" stroke-linecap="round"/></svg>',
);
const PAGE = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1"><title>Skein console</title><link rel="icon" href="data:image/svg+xml,${ICON}"><link rel="stylesheet" href="/console.css"><script type="importmap">${IMPORTS}</script><script type="application/json" id="boot">${JSON.stringify(BOOT)}</script><script type="module" src="/page/app.${EXTENSION}"></script></head>
<body><div id="app"></div><noscript>The console needs JavaScript; skein top and skein status show the same in a terminal.</noscript></body></html>
`;
