/**
 * The console's server: one page, one stream of what is so now, and a few deeds that make smaller or heal. It listens on this machine,
 * and lets in who has the token that stands behind the # of the address it prints.
 */
import { createHash, randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { stripTypeScriptTypes } from 'node:module';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { AGENT_STATES, callMesh, type DeskAnswer, meshIsLive } from '../../features/mesh/index.ts';
import type { Fleet } from '../../features/repo/index.ts';
import { meshPlace, type Outcome } from '../../platform/index.ts';
import type { RunRow } from '../../features/run/index.ts';
import { Calls, parsed } from '../shared/calls.ts';
import { readRun } from '../shared/reading.ts';
import { palette } from './theme.ts';
import type { Surface } from '../shared/surface.ts';
import { authorityOf, hasToken } from '../shared/token.ts';
import type { Answer, Boot, Mesh, Now } from './page/data.ts';
import { CONSOLE_STYLE } from './style.ts';

const LOOK_MS = 500;
const LIST_MS = 5000; // the file of each run is read for it
const BODY_MAX = 64 * 1024;
const HEALS = new Set(['heal', 'freeze']);
const STOPS = new Set(['halt', 'reduce']);
/** The page imports one file from outside its folder: the duration formatter. */
const SOURCE_ROOT = new URL('../../', import.meta.url);
const EXTENSION = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
const CLASSES = ['A edge', 'B serverless', 'C persistent', 'D GPU', 'E local', 'F people'];
const TYPES = { js: 'text/javascript', css: 'text/css', html: 'text/html; charset=utf-8', json: 'application/json' } as const;

const LIBRARY = 'htm/preact/standalone';
const IMPORTS = JSON.stringify({ imports: { [LIBRARY]: '/library' } });
const POLICY = [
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

export interface Console {
  readonly url: string;
  close(): Promise<void>;
}

export async function serveConsole(surface: Surface, host: string, port: number): Promise<Console> {
  const server = createServer();
  server.listen(port, host);
  await new Promise((resolve, reject) => server.once('listening', resolve).once('error', reject));
  return new ConsoleServer(surface, server, host);
}

class ConsoleServer implements Console {
  readonly url: string;
  readonly #surface: Surface;
  readonly #server: Server;
  readonly #token = randomBytes(24).toString('base64url');
  readonly #names: ReadonlySet<string>;
  readonly #calls: Calls;
  /** By the run that was asked for: what is so, for everybody who looks within the same moment. */
  readonly #looks = new Map<string, { readonly at: number; readonly text: Promise<string> }>();
  #fleet: Fleet | null = null;
  #runs: { readonly at: number; readonly rows: Promise<readonly RunRow[]> } | null = null;

  constructor(surface: Surface, server: Server, host: string) {
    const { port } = server.address() as AddressInfo;
    this.#surface = surface;
    this.#calls = new Calls(surface.cwd);
    this.#server = server;
    this.#names = new Set([host, 'localhost', '127.0.0.1'].map((name) => authorityOf(name, port)));
    this.url = `http://${authorityOf(host, port)}/#k=${this.#token}`;
    server.on('request', (request, response) => {
      this.#answer(request, response).catch((error: Error) => {
        if (!response.headersSent) response.writeHead(500);
        response.end(error.message);
      });
    });
  }

  async close(): Promise<void> {
    this.#server.close();
    this.#server.closeAllConnections();
    await this.#calls.end();
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://console');
    // Another site whose name was turned to this address comes with its own name.
    if (!this.#names.has(request.headers.host ?? '')) return void response.writeHead(421).end();
    response.setHeader('Content-Security-Policy', POLICY);
    response.setHeader('X-Content-Type-Options', 'nosniff');
    response.setHeader('Referrer-Policy', 'no-referrer');
    response.setHeader('Cross-Origin-Opener-Policy', 'same-origin');
    response.setHeader('Cache-Control', 'no-store');
    if (request.method === 'GET') {
      const file = await fileOf(pathname);
      if (file !== null) return void response.writeHead(200, { 'Content-Type': TYPES[file.type] }).end(file.text);
    }
    if (!hasToken(request.headers, this.#token)) return void response.writeHead(401).end();
    if (pathname === '/live' && request.method === 'GET') return this.#stream(searchParams.get('run') ?? '', response);
    if (pathname !== '/act' || request.method !== 'POST') return void response.writeHead(404).end();
    if (request.headers['content-type'] !== TYPES.json) return void response.writeHead(415).end();
    const { args, plan } = JSON.parse(await bodyOf(request)) as { readonly args: readonly string[]; readonly plan: boolean };
    response.writeHead(200, { 'Content-Type': TYPES.json }).end(JSON.stringify(await this.#act(args, plan)));
  }

  async #stream(run: string, response: ServerResponse): Promise<void> {
    response.writeHead(200, { 'Content-Type': 'application/x-ndjson' });
    const closed = new Promise<void>((resolve) => response.once('close', resolve));
    while (!response.destroyed) {
      // oxlint-disable-next-line no-await-in-loop -- one look after another
      const goesOn = response.write(`${await this.#look(run)}\n`);
      // Who reads slowly misses what was so in between, and nothing is kept for it.
      // oxlint-disable-next-line no-await-in-loop
      if (!goesOn) await Promise.race([closed, new Promise((resolve) => response.once('drain', resolve))]);
      // oxlint-disable-next-line no-await-in-loop
      await Promise.race([closed, new Promise((resolve) => setTimeout(resolve, LOOK_MS))]);
    }
  }

  #look(run: string): Promise<string> {
    const now = performance.now();
    for (const [key, { at }] of this.#looks) if (now - at >= LOOK_MS / 2) this.#looks.delete(key);
    const known = this.#looks.get(run);
    if (known !== undefined) return known.text;
    const text = this.#now(run).then((found) => JSON.stringify(found));
    this.#looks.set(run, { at: now, text });
    return text;
  }

  async #now(wanted: string): Promise<Now> {
    const surface = this.#surface;
    if (this.#fleet === null) {
      const here = await surface.openFleet(surface.cwd);
      if (here.ok) this.#fleet = here.value;
    }
    const fleet = this.#fleet;
    const place = meshPlace(surface.cwd);
    const live = meshIsLive(place) ? await callMesh(place, { verb: 'live' }) : null;
    const mesh = live?.ok === true ? (live.value.data as Mesh) : null;
    if (fleet === null) return { repository: null, mesh, runs: [], run: null, halts: [] };
    const [runs, halts] = await Promise.all([this.#list(fleet), fleet.halts()]);
    const chosen = runs.find(({ run }) => run === wanted) ?? runs[0];
    const read = chosen === undefined ? null : await readRun(fleet, chosen.run, surface);
    const run = read?.ok === true ? read.value.summary : null;
    return { repository: fleet.repository, mesh, runs, run, halts: halts.ok ? halts.value : [] };
  }

  #list(fleet: Fleet): Promise<readonly RunRow[]> {
    const now = performance.now();
    if (this.#runs === null || now - this.#runs.at > LIST_MS) this.#runs = { at: now, rows: fleet.list() };
    return this.#runs.rows;
  }

  /** Nothing that loosens: for that a person confirms in a terminal, with a key. */
  async #act([verb = '', word = '']: readonly string[], plan: boolean): Promise<Answer> {
    const place = meshPlace(this.#surface.cwd);
    if (verb === 'say') return answerOf(await callMesh(place, { verb, text: word, tightens: true }));
    if (HEALS.has(verb)) return answerOf(await callMesh(place, { verb, target: word, plan }));
    if (!STOPS.has(verb) || !/^(all|run\/\d+)$/.test(word))
      return { ok: false, says: [`the console does not support "${verb}"`], next: 'skein help' };
    const document = parsed(await this.#calls.start([verb, '--reason=by the console', '--', word], () => {}).document) as {
      readonly id?: string;
      readonly level?: string;
      readonly everybody?: boolean;
      readonly acknowledgedMs?: number;
      readonly what?: string;
      readonly next?: string;
    } | null;
    const {
      id,
      level = verb,
      everybody = false,
      acknowledgedMs = 0,
      what = 'the command exited without output',
      next = '',
    } = document ?? {};
    if (id === undefined) return { ok: false, says: [what], next };
    const heard = everybody
      ? `acknowledged by every process within ${Math.round(acknowledgedMs)} ms`
      : 'not yet acknowledged by every process; see: skein halt --list';
    return { ok: true, says: [`${word} is ${level}: ${heard}`], next: `skein resume ${id}` };
  }
}

function answerOf(answer: Outcome<DeskAnswer>): Answer {
  if (!answer.ok) return { ok: false, says: [answer.problem.what, ...answer.problem.details], next: answer.problem.next };
  const { ok, says, next = '' } = answer.value;
  return { ok, says: says.map(({ text }) => text), next };
}

interface Served {
  readonly type: keyof typeof TYPES;
  readonly text: string;
}

async function fileOf(path: string): Promise<Served | null> {
  if (path === '/') return { type: 'html', text: PAGE_TEXT };
  if (path === '/console.css') return { type: 'css', text: CONSOLE_STYLE };
  if (path === '/library') return { type: 'js', text: await readFile(fileURLToPath(import.meta.resolve(LIBRARY)), 'utf8') };
  const name = /^\/(page\/[a-z]+|kernel\/duration)\.(?:ts|js)$/.exec(path)?.[1];
  if (name === undefined) return null;
  const file = new URL(`${name}.${EXTENSION}`, name.startsWith('page/') ? import.meta.url : SOURCE_ROOT);
  const text = await readFile(file, 'utf8').catch(() => null);
  if (text === null) return null;
  return { type: 'js', text: EXTENSION === 'ts' ? stripTypeScriptTypes(text) : text };
}

const BOOT: Boot = { palettes: [palette(0), palette(1)], states: AGENT_STATES, classes: CLASSES };
const PAGE_TEXT = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1"><title>Skein console</title><link rel="icon" href="data:,"><link rel="stylesheet" href="/console.css"><script type="importmap">${IMPORTS}</script><script type="application/json" id="boot">${JSON.stringify(BOOT)}</script><script type="module" src="/page/app.${EXTENSION}"></script></head>
<body><div id="app"></div><noscript>The console needs JavaScript; skein top and skein status show the same in a terminal.</noscript></body></html>
`;

async function bodyOf(request: IncomingMessage): Promise<string> {
  let text = '';
  for await (const part of request.setEncoding('utf8')) {
    text += String(part);
    if (text.length > BODY_MAX) throw new Error(`the request body exceeds ${BODY_MAX} characters`);
  }
  return text;
}
