/**
 * Worst cases: the time that pathological input takes, and the memory that a flood of output or
 * frames takes. Each sample is one input. The tests beside each component check the results for the
 * same inputs.
 */
import { existsSync, readFileSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { utf8 } from '../src/core/kernel/index.ts';
import { findJsonLimitProblem } from '../src/core/protocol/untrusted-json.ts';
import { plain, readFindings, readTests } from '../src/features/runs/checks/io/parse/index.ts';
import { connectSupervisor } from '../src/runtime/embedded/index.ts';
import { compileGlob } from '../src/core/structures/glob.ts';
import { hostileStorm } from '../test/fixtures/hostile-frames.ts';
import { world } from '../test/runtime/supervisor/world.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const MB = 2 ** 20;

export default async function limitsBench(): Promise<Measurement[]> {
  return [...(await supervisorRows()), ...inputRows(), ...frameRows()];
}

function timed<T>(inputs: readonly T[], run: (input: T) => unknown): number[] {
  return inputs.map((input) => {
    const start = performance.now();
    run(input);
    return performance.now() - start;
  });
}

const fill = (piece: string, length: number): string =>
  piece.repeat(Math.floor(length / piece.length));

function inputRows(): Measurement[] {
  const documents = ['[', '"', '\\"', '{"a":', '"a",', '\\u0061'].map((piece) =>
    utf8(`["${fill(piece, 1_000_000)}`),
  );
  const patterns = [
    '*a'.repeat(500),
    '**/*a/'.repeat(150),
    `${'**/'.repeat(300)}b`,
    `${'[a-z]*'.repeat(150)}Q`,
  ];
  const path = `${'a'.repeat(4_000)}/${'a/'.repeat(48)}c`;
  const outputs = [
    '(1,',
    '1:1:',
    ' > ',
    'a::b PASSED (',
    '\u001B[',
    "Cannot find module '",
    '1 a1 a',
    '✔ (',
    '    ',
  ].map(
    (piece) =>
      `ℹ tests 1\nTAP version 13\n 1 passing\n1 passed in 0.1s\n      Tests  1 passed (1)\n${fill(piece, 2_000_000)}\n`,
  );
  const match = (pattern: string): boolean => {
    const glob = compileGlob(pattern);
    if (!glob.ok) throw new Error(`${pattern} ${glob.why}`);
    return glob.matches(path);
  };
  const parse = (text: string): unknown => [readTests(plain(text)), readFindings(plain(text))];
  return [
    {
      name: 'Scan of 1 MB of pathological JSON',
      unit: 'ms',
      samples: timed(documents, findJsonLimitProblem),
    },
    {
      name: 'Pathological glob against a path of 4 kB',
      unit: 'ms',
      samples: timed(patterns, match),
    },
    {
      name: 'Parsing 2 MB of pathological check output',
      unit: 'ms',
      samples: timed(outputs, parse),
    },
  ];
}

function frameRows(): Measurement[] {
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
    { name: 'Slowest of 10,000 corrupted frames', unit: 'ms', samples: slowest },
    {
      name: 'Heap growth over 80,000 corrupted frames',
      unit: 'MB',
      samples: [Math.max(...growth)],
      target: { value: 4 },
    },
  ];
}

async function supervisorRows(): Promise<Measurement[]> {
  const place = world('limits');
  const { record, sockets } = place;
  const warden = await connectSupervisor({
    run: '1',
    record,
    sockets,
    graceMs: 200,
    onRestart: () => {},
  });
  try {
    const before = process.memoryUsage.rss();
    const flood = {
      ...place.options,
      timeoutMs: 120_000,
      keepBytes: 1_000_000,
      outputBytesMax: 800_000_000,
    };
    const { ended } = await warden.exec(['head', '-c', String(2 ** 30), '/dev/zero'], flood);
    if (ended !== 'output-limit') {
      throw new Error(`the printer ended by ${ended}, not at the output limit`);
    }
    const rows: Measurement[] = [
      {
        name: 'Memory growth of the host while a program prints 800 MB',
        unit: 'MB',
        samples: [(process.memoryUsage.rss() - before) / MB],
        target: { value: 200 },
      },
    ];
    const status = `/proc/${warden.pid}/status`;
    if (existsSync(status)) {
      const peak = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(status, 'utf8'))![1]) / 1024;
      rows.push({
        name: 'Peak memory of the process supervisor meanwhile',
        unit: 'MB',
        samples: [peak],
        target: { value: 400 },
      });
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
    const baseline: number[] = [];
    const samples: number[] = [];
    for (let round = 0; round < 3; round++) {
      baseline.push(await delayMs(false));
      samples.push(await delayMs(true));
    }
    const name = 'Event-loop delay (p99) while four programs stream at full speed';
    return [
      ...rows,
      {
        name,
        unit: 'ms',
        samples,
        baseline: { name: 'output not streamed', samples: baseline },
        target: { ratio: 4 },
      },
    ];
  } finally {
    await warden.close();
    place.remove();
  }
}
