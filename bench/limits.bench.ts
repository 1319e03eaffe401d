/**
 * Claims about worst cases: pathological input takes bounded time, a flood of output or frames takes bounded memory, and a warden
 * keeps the host's event loop responsive. The tests beside each component check the results for the same inputs.
 */
import { existsSync, readFileSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { utf8 } from '../src/kernel/index.ts';
import { findProblem } from '../src/protocol/depth.ts';
import { plain, readFindings, readTests } from '../src/features/run/io/checks/parse/index.ts';
import { connectWarden } from '../src/runtime/embedded/index.ts';
import { compileGlob } from '../src/structures/glob.ts';
import { hostileStorm } from '../test/fixtures/hostile-frames.ts';
import { world } from '../test/runtime/warden/world.ts';
import { quantile } from '../tools/bench/figures.ts';
import type { Row } from '../tools/bench/row.ts';

const MB = 2 ** 20;

export default async function limitsBench(): Promise<Row[]> {
  return [...(await wardenRows()), ...inputRows(), ...frameRows()];
}

/** The claim is about the worst sample. */
function atMost(claim: string, limit: number, unit: string, samples: readonly number[]): Row {
  const ours = Math.max(...samples);
  return {
    claim,
    target: `<= ${limit} ${unit}`,
    ours,
    unit,
    p50: quantile(samples, 0.5),
    p99: quantile(samples, 0.99),
    met: ours <= limit,
  };
}

function timed<T>(inputs: readonly T[], run: (input: T) => unknown): number[] {
  return inputs.map((input) => {
    const start = performance.now();
    run(input);
    return performance.now() - start;
  });
}

const fill = (piece: string, length: number): string => piece.repeat(Math.floor(length / piece.length));

function inputRows(): Row[] {
  const documents = ['[', '"', '\\"', '{"a":', '"a",', '\\u0061'].map((piece) => utf8(`["${fill(piece, 1_000_000)}`));
  const patterns = ['*a'.repeat(500), '**/*a/'.repeat(150), `${'**/'.repeat(300)}b`, `${'[a-z]*'.repeat(150)}Q`];
  const path = `${'a'.repeat(4_000)}/${'a/'.repeat(48)}c`;
  const outputs = ['(1,', '1:1:', ' > ', 'a::b PASSED (', '\u001B[', "Cannot find module '", '1 a1 a', '✔ (', '    '].map(
    (piece) => `ℹ tests 1\nTAP version 13\n 1 passing\n1 passed in 0.1s\n      Tests  1 passed (1)\n${fill(piece, 2_000_000)}\n`,
  );
  const match = (pattern: string): boolean => {
    const glob = compileGlob(pattern);
    if (!glob.ok) throw new Error(`${pattern} ${glob.why}`);
    return glob.matches(path);
  };
  const parse = (text: string): unknown => [readTests(plain(text)), readFindings(plain(text))];
  return [
    atMost('scan of 1 MB of pathological JSON', 1_000, 'ms', timed(documents, findProblem)),
    atMost('pathological glob against a path of 4 kB', 5_000, 'ms', timed(patterns, match)),
    atMost('parse of 2 MB of pathological check output', 2_000, 'ms', timed(outputs, parse)),
  ];
}

function frameRows(): Row[] {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const parts = Array.from({ length: 10 }, (_, part) => {
    const { slowestMs } = hostileStorm(`limits/${part}`, 10_000, 100);
    collect();
    return { slowestMs, heap: process.memoryUsage().heapUsed };
  });
  const slowest = parts.map(({ slowestMs }) => slowestMs);
  // The first parts load and compile what the others use.
  const growth = parts.slice(2).map(({ heap }) => (heap - parts[1]!.heap) / MB);
  return [
    atMost('CPU for one mutated frame', 1_000, 'ms', slowest),
    atMost('heap growth over 80,000 mutated frames', 4, 'MB', growth),
  ];
}

async function wardenRows(): Promise<Row[]> {
  const place = world('limits');
  const { record, sockets } = place;
  const warden = await connectWarden({ run: '1', record, sockets, graceMs: 200, onRestart: () => {} });
  try {
    const before = process.memoryUsage.rss();
    const flood = { ...place.options, timeoutMs: 120_000, keepBytes: 1_000_000, outputBytesMax: 800_000_000 };
    const { ended } = await warden.exec(['head', '-c', String(2 ** 30), '/dev/zero'], flood);
    if (ended !== 'output-limit') throw new Error(`the printer ended by ${ended}, not at the output limit`);
    const rows = [
      atMost('memory growth of the host while a program prints 800 MB', 200, 'MB', [(process.memoryUsage.rss() - before) / MB]),
    ];
    const status = `/proc/${warden.pid}/status`;
    if (existsSync(status)) {
      const peak = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(status, 'utf8'))![1]) / 1024;
      rows.push(atMost('peak memory of the warden while a program prints 800 MB', 400, 'MB', [peak]));
    }
    const delayMs = async (streamed: boolean): Promise<number> => {
      const print = {
        ...place.options,
        timeoutMs: 700,
        outputBytesMax: 2 ** 40,
        ...(streamed ? { onStdout: () => undefined } : {}),
      };
      const delay = monitorEventLoopDelay({ resolution: 1 });
      delay.enable();
      await Promise.all([1, 2, 3, 4].map(() => warden.exec(['yes'], print)));
      delay.disable();
      return delay.percentile(99) / 1e6;
    };
    const [baseline, ours] = [await delayMs(false), await delayMs(true)];
    const claim = 'event-loop delay, p99, while four programs stream at full speed; baseline read by the warden alone';
    const target = '<= 5 ms, or 4 times the baseline';
    return [...rows, { claim, target, ours, unit: 'ms', baseline, p50: ours, p99: ours, met: ours <= Math.max(5, 4 * baseline) }];
  } finally {
    await warden.close();
    place.remove();
  }
}
