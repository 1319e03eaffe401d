/**
 * How long a diff takes to become usable in Chromium: from opening the task, in a console that has
 * just loaded, until its first lines are highlighted and a click on one has opened a comment. Every
 * line of the files has a one-character edit.
 */
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { openBrowser } from '../test/fixtures/browser.ts';
import { compiled, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { urlOf } from './console.bench.ts';

const ROUNDS = 7;
/** By task: the number of files, and the removed and added lines of each. */
const CHANGES = { small: [1, 500], long: [1, 5000], few: [5, 100], many: [50, 100] } as const;
const AGENT =
  'sh:for f in "$(echo "$SKEIN_TASK" | head -1)"-*.js; do sed "s/+ 1;/+ 2;/" "$f" > edited; mv edited "$f"; done';

export default function diffBench(): Promise<readonly Measurement[]> {
  return compareDiffs([compiled()], ROUNDS);
}

/** `skein` has Node's arguments for the CLI. */
export async function compareDiffs(
  skein: readonly string[],
  rounds: number,
): Promise<Measurement[]> {
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-diff-bench-'));
  await makeChanges(top, skein);
  const browser = await openBrowser();
  const server = spawn(process.execPath, [...skein, 'console', '--json'], {
    cwd: top,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  try {
    const url = await urlOf(server);
    const samples: Record<keyof typeof CHANGES, number[]> = {
      small: [],
      long: [],
      few: [],
      many: [],
    };
    // The first round warms up.
    for (let round = 0; round <= rounds; round++) {
      for (const [task, times] of Object.entries(samples)) {
        times.push(await usableMs(browser, url, task));
      }
    }
    const compare = (
      name: string,
      large: number[],
      baseline: string,
      small: number[],
    ): Measurement => ({
      name,
      unit: 'ms',
      samples: large.slice(1),
      baseline: { name: baseline, samples: small.slice(1) },
      target: { ratio: 2 },
    });
    return [
      compare(
        'A diff of 5,000 lines in one file is usable',
        samples.long,
        '500 lines',
        samples.small,
      ),
      compare(
        'A diff of 5,000 lines in 50 files is usable',
        samples.many,
        '500 lines in 5 files',
        samples.few,
      ),
    ];
  } finally {
    server.kill();
    await browser.close();
    rmSync(top, { recursive: true, force: true });
  }
}

async function makeChanges(top: string, skein: readonly string[]): Promise<void> {
  for (const [task, [files, lines]] of Object.entries(CHANGES)) {
    const text = Array.from(
      { length: lines / 2 },
      (_, n) => `export function price${n}(n) { return n * ${n} + 1; }\n`,
    ).join('');
    for (let file = 0; file < files; file++) writeFileSync(join(top, `${task}-${file}.js`), text);
  }
  for (const args of [
    'init -q',
    'config user.name Bench',
    'config user.email bench@example.invalid',
    'add -A',
    'commit -qm Prices',
  ]) {
    execFileSync('git', args.split(' '), { cwd: top });
  }
  const tasks = Object.keys(CHANGES).flatMap((task) => ['-m', task]);
  const command = [
    process.execPath,
    ...skein,
    'run',
    ...tasks,
    '--agent',
    AGENT,
    '--check',
    'true',
    '--no-sandbox',
  ];
  const { exitCode, stdout, stderr } = await run(command, top, process.env);
  if (exitCode !== 0) throw new Error(`skein run exited with ${exitCode}: ${stdout}${stderr}`);
}

async function usableMs(browser: Browser, url: URL, task: string): Promise<number> {
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  await page.goto(url.href);
  await page.waitForSelector('.view .empty');
  const ms = await page.evaluate<number>(`(async () => {
    const frame = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
    const began = performance.now();
    const drawn = async (selector) => {
      while (document.querySelector(selector) === null) {
        if (performance.now() - began > 60000) throw new Error(selector + ' did not appear');
        await frame();
      }
      await frame();
    };
    location.hash = '/runs/1/tasks/${task}';
    await drawn('#file-0 ins .hljs-number');
    document.querySelector('#file-0 .diff-number button').click();
    await drawn('.diff-thread textarea');
    return performance.now() - began;
  })()`);
  await page.close();
  return ms;
}
