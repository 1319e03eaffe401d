/**
 * Parses check output without blocking the host. Short output is parsed inline. Long output goes to
 * a worker thread, because 8 MB of test names take half a second. The worker is started on first
 * use and reused, and does not keep the process alive while idle.
 */
import { Worker } from 'node:worker_threads';
import type { work } from '../../../contracts/index.ts';
import { compileCache } from '../../../../../runtime/embedded/compile-cache.ts';
import { threadFlags } from '../../../../../runtime/embedded/thread-flags.ts';
import { readRunnerResults, type RunnerResults } from '../events/results.ts';
import { readLoadFailures } from './crashes.ts';
import { readFindings } from './findings.ts';
import { readTests } from './tests.ts';
import { plain, relative } from './text.ts';

export interface Output {
  readonly stdout: Uint8Array;
  readonly stderr: Uint8Array;
  /** Temporary directories whose paths are stripped from the output. */
  readonly directories: readonly string[];
  readonly kind: work.CheckSpec['kind'];
  /** The events of each invocation of a test runner. */
  readonly logs?: readonly string[];
}

export interface ParsedOutput extends RunnerResults {
  /** The output without colours and temporary paths. Above 256 KiB, the middle is omitted. */
  readonly text: string;
}

/** Parsing this much takes about 4 ms. */
const INLINE_BYTES_MAX = 64 * 1024;
const KEPT_CHARS = 256 * 1024;

function decode(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8');
}

export function parseOutputSync(output: Output): ParsedOutput {
  const text = relative(
    plain(`${decode(output.stdout)}\n${decode(output.stderr)}`),
    output.directories,
  );
  const kept = truncateMiddle(text, KEPT_CHARS);
  const report = readRunnerResults(output.logs ?? [], text, output.directories) ?? {
    ...readTests(text),
    findings: readLoadFailures(text),
  };
  if (output.kind === 'tests') return { ...report, text: kept };
  if (report.tests === null && report.counts === null) {
    return { tests: null, counts: null, findings: readFindings(text), text: kept };
  }
  // A command such as `make check` may run a linter too. The locations in a failing test's output
  // are no findings.
  const hasFailingTests =
    (report.counts?.failed ?? 0) > 0 || Object.values(report.tests ?? {}).includes('fail');
  const findings = output.kind === 'findings' && !hasFailingTests ? readFindings(text) : [];
  return { ...report, findings: [...report.findings, ...findings], text: kept };
}

function truncateMiddle(text: string, max: number): string {
  if (text.length <= max) return text;
  const half = max >> 1;
  return `${text.slice(0, half)}\n… ${text.length - 2 * half} characters left out …\n${text.slice(-half)}`;
}

interface Waiting {
  readonly output: Output;
  readonly resolve: (reading: ParsedOutput) => void;
}

let thread: Worker | null = null;
const waiting = new Map<number, Waiting>();
let lastId = 0;

export function parseOutput(output: Output): Promise<ParsedOutput> {
  const bytes = [output.stdout, output.stderr, ...(output.logs ?? [])].reduce(
    (sum, part) => sum + part.length,
    0,
  );
  if (bytes <= INLINE_BYTES_MAX) return Promise.resolve(parseOutputSync(output));
  return new Promise((resolve) => {
    lastId += 1;
    waiting.set(lastId, { output, resolve });
    thread ??= start();
    thread.ref(); // keep the process alive until the result arrives
    thread.postMessage({ id: lastId, output });
  });
}

function start(): Worker {
  const own = import.meta.url;
  const worker = new Worker(new URL(`./reading-thread${own.slice(own.lastIndexOf('.'))}`, own), {
    env: { ...process.env, ...compileCache() },
    ...threadFlags(),
  });
  worker.on('message', ({ id, reading }: { id: number; reading: ParsedOutput }) => {
    waiting.get(id)?.resolve(reading);
    waiting.delete(id);
    if (waiting.size === 0) worker.unref();
  });
  // If the worker fails (out of memory, or threads are unavailable), the `exit` handler parses the
  // pending output on this thread.
  worker.on('error', () => undefined);
  worker.on('exit', () => {
    if (thread === worker) thread = null;
    for (const [id, one] of waiting) {
      waiting.delete(id);
      one.resolve(parseOutputSync(one.output));
    }
  });
  worker.unref();
  return worker;
}
