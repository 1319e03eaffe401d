/**
 * Narrates each event with its second, and ends with latency and workers over time. A piped stdout
 * gets one JSON document.
 */
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Round } from './traffic.ts';

const isTerminal = process.stdout.isTTY;
const isColoured = isTerminal && (process.env['NO_COLOR'] ?? '') === '';
const paint = (code: string, words: string): string =>
  isColoured ? `\u001b[${code}m${words}\u001b[0m` : words;
const dim = (words: string): string => paint('2', words);
const strong = (words: string): string => paint('1', words);
const alarm = (words: string): string => paint('38;5;202', words);
const BARS = '▁▂▃▄▅▆▇█';

export type Tone = 'plain' | 'alarm' | 'good';

export interface Ending {
  readonly ok: true;
  readonly killed: string;
  readonly finishedBy: string;
  /** What the fleet knows of the service. */
  readonly known: Readonly<Record<string, unknown>>;
  readonly refused: number;
  /** From the detection to the verified repair. */
  readonly recoveryMs: number;
  readonly detected: Round;
  readonly verified: Round;
}

export class Screen {
  readonly #wantedMs: number;
  readonly #events: { readonly second: number; readonly who: string; readonly what: string }[] = [];
  readonly #measured: {
    readonly second: number;
    readonly p95Ms: number;
    readonly workers: number;
  }[] = [];
  #began = performance.now();
  workers = 0;

  constructor(wantedMs: number) {
    this.#wantedMs = wantedMs;
  }

  /** Seconds count from here. */
  start(): void {
    this.#began = performance.now();
  }

  begin(title: string, words: string): void {
    this.#print(`\n${strong(title)}\n${dim(words)}\n`);
  }

  say(who: string, what: string, tone: Tone = 'plain'): void {
    const second = this.#second();
    this.#events.push({ second, who, what });
    const words = tone === 'alarm' ? alarm(what) : tone === 'good' ? strong(what) : what;
    this.#print(`${dim(`${second.toFixed(1).padStart(6)} s`)}  ${who.padEnd(15)} ${words}`);
  }

  measured(p95Ms: number): void {
    this.#measured.push({
      second: this.#second(),
      p95Ms: Math.round(p95Ms),
      workers: this.workers,
    });
  }

  end(ending: Ending): void {
    const { detected, verified } = ending;
    const all = this.#measured.map(({ p95Ms }) => p95Ms);
    const before = all[0] ?? 0;
    const worst = Math.max(...all);
    const now = verified.p95Ms;
    const latency = { wantedMs: this.#wantedMs, beforeMs: before, worstMs: worst, afterMs: now };
    if (!isTerminal) {
      console.log(
        JSON.stringify({ ...ending, latency, measured: this.#measured, events: this.#events }),
      );
    }
    const line = all.map((ms) => {
      const bar = BARS[Math.min(7, Math.floor((8 * ms) / (worst + 1)))]!;
      return ms > this.#wantedMs ? alarm(bar) : dim(bar);
    });
    this.#print(
      `\n  p95      ${line.join(' ')}  before ${before} ms, worst ${alarm(`${worst} ms`)}, now ${strong(`${now} ms`)}`,
    );
    this.#print(`  workers  ${dim(this.#measured.map(({ workers }) => workers).join(' '))}\n`);
    this.#print(
      `${ending.killed} was killed and ${ending.finishedBy} took over. Run it again, and the plan comes from memory.`,
    );
    this.#print(
      `${strong('Result:')} resolved ${(ending.recoveryMs / 1000).toFixed(1)} s after detection, with no operator and ${ending.refused} rejected requests.\n` +
        `Queued requests went from ${detected.queued} to ${verified.queued}, and p95 latency from ${detected.p95Ms} to ${now} ms.`,
    );
    this.#print(`Open the chart: ${this.#writeChart(worst)}`);
  }

  /** Draws each round's latency as a bar, with the number of workers below it. Returns the file. */
  #writeChart(worstMs: number): string {
    const bars = this.#measured.map(({ p95Ms, workers }, i) => {
      const height = Math.round((160 * p95Ms) / worstMs);
      const fill = p95Ms > this.#wantedMs ? '#d9480f' : '#2b8a3e';
      return `<g transform="translate(${20 + 44 * i})"><rect y="${220 - height}" width="36" height="${height}" fill="${fill}"/><text y="${214 - height}">${p95Ms}</text><text y="238">${workers}</text></g>`;
    });
    const title =
      '<text x="20" y="24">p95 latency in ms for each round of requests, and below it the number of workers</text>';
    const size = `width="${Math.max(560, 40 + 44 * bars.length)}" height="250"`;
    const file = join(tmpdir(), 'skein-incident.svg');
    writeFileSync(
      file,
      `<svg xmlns="http://www.w3.org/2000/svg" ${size} style="background:#fff;font:13px sans-serif">${title}${bars.join('')}</svg>\n`,
    );
    return file;
  }

  #second(): number {
    return Math.round((performance.now() - this.#began) / 100) / 10;
  }

  #print(line: string): void {
    (isTerminal ? console.log : console.error)(line);
  }
}
