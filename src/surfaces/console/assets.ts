/**
 * Serves the static files of the web console, and defines the content security policy under which
 * they run. None of them contains user data, so they need no authentication.
 */
import { hash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { basename, extname } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { TOKENS } from './theme.ts';

/**
 * The page's URLs are relative, so that it works under any path of a proxy. That path must end with
 * a slash, and only the browser knows whether it does.
 */
const ADD_SLASH = "location.pathname.endsWith('/')||(location.pathname+='/')";

export const PAGE_POLICY = [
  "default-src 'none'",
  `script-src 'self' 'sha256-${hash('sha256', ADD_SLASH, 'base64')}'`,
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

type Files = ReadonlyMap<string, string>;

const TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.txt': 'text/plain',
};
const COLORS = Object.entries(TOKENS).map(
  ([name, [light, dark]]) => `--${name}:light-dark(${light},${dark})`,
);
let files: Promise<Files> | undefined;

/** The file for a URL path, or null if the path is not one of the console's files. */
export async function findAsset(path: string): Promise<Asset | null> {
  if (path === '/') return { type: 'text/html; charset=utf-8', text: PAGE };
  const name = path === '/console.css' ? 'app.css' : /^\/page\/([^/]+)$/.exec(path)?.[1];
  if (name === undefined) return null;
  files ??= loadFiles().catch((error: unknown) => {
    files = undefined;
    throw error;
  });
  const text = (await files).get(name);
  if (text === undefined) return null;
  return {
    type: `${TYPES[extname(name)]}; charset=utf-8`,
    text: name === 'app.css' ? `:root{${COLORS.join(';')}}${text}` : text,
  };
}

/** The script and the style sheet of a run's report. From source, they are bundled on use. */
export async function reportAssets(): Promise<{ readonly script: string; readonly style: string }> {
  const extension = extname(import.meta.filename);
  const tool = new URL(`../../../tools/console/bundle${extension}`, import.meta.url);
  const read = (name: string): Promise<string> =>
    readBuilt(new URL(`report/${name}`, import.meta.url));
  const { script, style } =
    extension === '.ts'
      ? await ((await import(tool.href)) as { bundleReport: typeof reportAssets }).bundleReport()
      : { script: await read('report.js.br'), style: await read('report.css') };
  return { script, style: `:root{${COLORS.join(';')}}${style}` };
}

/** A build contains the bundled page. From source, it is bundled on the first request. */
async function loadFiles(): Promise<Files> {
  const extension = extname(import.meta.filename);
  if (extension === '.ts') {
    const tool = new URL(`../../../tools/console/bundle${extension}`, import.meta.url);
    return ((await import(tool.href)) as { bundleConsole(): Promise<Files> }).bundleConsole();
  }
  const directory = new URL('public/', import.meta.url);
  const read = async (name: string): Promise<[string, string]> => [
    basename(name, '.br'),
    await readBuilt(new URL(name, directory)),
  ];
  return new Map(await Promise.all((await readdir(directory)).map(read)));
}

const ICON = encodeURIComponent(
  '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><path d="M13 8h0M8 5h0M8 11h0M3 2h0M3 14h0" stroke="#3d8fb0" stroke-width="4" stroke-linecap="round"/></svg>',
);
const PAGE = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1"><title>Skein console</title><link rel="icon" href="data:image/svg+xml,${ICON}"><script>${ADD_SLASH}</script><link rel="stylesheet" href="console.css"><script type="module" src="page/app.js"></script></head>
<body><div id="app"></div><noscript>The console needs JavaScript; skein top and skein status show the same in a terminal.</noscript></body></html>
`;

/** The package has its scripts compressed, to keep it small. */
async function readBuilt(file: URL): Promise<string> {
  const bytes = await readFile(file);
  return (file.pathname.endsWith('.br') ? brotliDecompressSync(bytes) : bytes).toString();
}
