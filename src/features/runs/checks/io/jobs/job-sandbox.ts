/**
 * One sandbox in which the steps of a job run in turn. They therefore share its services, its
 * temporary files and the programs that a step leaves running, as they do in CI, and each still has
 * its own output, exit code and time limit.
 */
import { randomUUID } from 'node:crypto';
import { rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { singleQuoted as quoted } from '../../../../../core/kernel/shell-quote.ts';
import { afterAwake } from '../../../../../runtime/embedded/awake-clock.ts';
import {
  type Exec,
  type ExecOptions,
  type ExecResult,
  HeadTailBuffer,
} from '../../../../../runtime/embedded/exec.ts';
import { createShortTemp } from '../../../../../runtime/embedded/short-temp.ts';
import { removeTree } from '../../../workspace/io/repository/remove-tree.ts';
import { withPorts } from '../services/job-script.ts';
import type { Instance } from '../services/service-table.ts';
import { withJob } from '../services/with-job.ts';

/** Steps have their own limits. */
const LIFETIME_MS = 7 * 24 * 3_600_000;
const OUTPUT_BYTES_MAX = 1024 * 1024 * 1024;
/** Enough for the compressed files of a database. */
const INSPECT_LIMITS = {
  timeoutMs: 300_000,
  keepBytes: 256 * 1024 * 1024,
  outputBytesMax: 256 * 1024 * 1024,
};

export class JobSandbox {
  readonly #exec: Exec;
  readonly #job: work.CheckJob;
  readonly #root: string;
  readonly #archives: ReadonlyMap<string, Buffer> | undefined;
  /** The options of the first program, which determine what the sandbox shows. */
  #first: ExecOptions | undefined;
  #session: Session | undefined;

  /**
   * `root` is the top of the checkout. Set `archives` in order to `inspect` the job. A server with
   * one starts from its files.
   */
  constructor(
    exec: Exec,
    job: work.CheckJob,
    root: string,
    archives?: ReadonlyMap<string, Buffer>,
  ) {
    this.#exec = exec;
    this.#job = job;
    this.#root = root;
    this.#archives = archives;
  }

  get isRunning(): boolean {
    return this.#session?.hasEnded === false;
  }

  /**
   * Has each archive as `NAME.tgz`. Like `instances` and `inspect`, it needs a first program to
   * have run.
   */
  get archiveDirectory(): string {
    return this.#session!.inbox;
  }

  instances(): Promise<readonly Instance[]> {
    return this.#session!.instances.promise;
  }

  /** Runs shell code of Skein's own, and keeps its whole output. */
  inspect(script: string): Promise<ExecResult> {
    return this.#session!.run(['/bin/sh', '-c', script], { ...this.#first!, ...INSPECT_LIMITS });
  }

  /**
   * Runs a program in the sandbox. If an earlier one has ended that, as by a time-out, it starts
   * again with empty services.
   */
  readonly exec: Exec = async (argv, options) => {
    this.#first ??= options;
    if (this.#session?.hasEnded !== false) {
      await this.close();
      const inbox = await createShortTemp('skein-job-');
      for (const [name, archive] of this.#archives ?? []) {
        await writeFile(join(inbox, `${name}.tgz`), archive);
      }
      this.#session = new Session(inbox, this.#first);
      this.#session.start(this.#exec, this.#job, this.#root, this.#archives !== undefined);
    }
    return this.#session.run(argv, options);
  };

  async close(): Promise<void> {
    await this.#session?.close();
    this.#session = undefined;
  }
}

class Session {
  hasEnded = false;
  /**
   * Has a script for each program. The sandbox can only read it, so nothing there can redirect what
   * is written to it.
   */
  readonly inbox: string;
  readonly #options: ExecOptions;
  readonly #stop = new AbortController();
  /** Follows each program's output on both streams, with its exit code. */
  readonly #marker = `skein-step-${randomUUID()}`;
  readonly #stdout = new MarkedStream(this.#marker);
  readonly #stderr = new MarkedStream(this.#marker);
  readonly instances = Promise.withResolvers<readonly Instance[]>();
  #ended!: Promise<ExecResult>;
  #count = 0;

  constructor(inbox: string, options: ExecOptions) {
    this.inbox = inbox;
    this.#options = options;
  }

  start(exec: Exec, job: work.CheckJob, root: string, isInspected: boolean): void {
    const { sandbox, signal } = this.#options;
    const readable = [...(sandbox?.readable ?? []), this.inbox];
    if (isInspected) readable.push(dirname(process.execPath));
    const signals = signal ? [this.#stop.signal, signal] : [this.#stop.signal];

    const loop = `skein_step=0
while :; do
  until [ -e ${quoted(this.inbox)}/$skein_step ]; do sleep 0.01; done
  /bin/sh ${quoted(this.inbox)}/$skein_step </dev/null
  skein_end="${this.#marker} $?"; echo "$skein_end"; echo "$skein_end" >&2
  skein_step=$((skein_step + 1))
done`;

    const withServices = withJob(exec, job, {
      root,
      archives: this.inbox,
      onStart: this.instances.resolve,
    });
    this.#ended = withServices(['/bin/sh', '-c', loop], {
      ...this.#options,
      timeoutMs: LIFETIME_MS,
      keepBytes: 4096,
      outputBytesMax: OUTPUT_BYTES_MAX,
      sandbox: sandbox && { ...sandbox, readable },
      signal: AbortSignal.any(signals),
      onStdout: (chunk) => this.#stdout.push(chunk),
      onStderr: (chunk) => this.#stderr.push(chunk),
    }).finally(() => {
      this.hasEnded = true;
      this.instances.resolve([]);
    });
    this.#ended.catch(() => undefined); // `run` reports it
  }

  async run(
    argv: readonly string[],
    { cwd, env, timeoutMs, keepBytes, outputBytesMax }: ExecOptions,
  ): Promise<ExecResult> {
    const started = performance.now();
    let exceeded: 'timed-out' | 'output-limit' | undefined;
    const exceed = (limit: NonNullable<typeof exceeded>): void => {
      exceeded ??= limit;
      this.#stop.abort();
    };
    const limits = { keepBytes, outputBytesMax, onExcess: () => exceed('output-limit') };
    const stdout = this.#stdout.next(limits);
    const stderr = this.#stderr.next(limits);

    const script = [
      ...environmentChanges(this.#options.env, env),
      `cd ${quoted(cwd)} && exec ${argv.map(quoted).join(' ')}`,
    ];
    const file = join(this.inbox, String(this.#count++));
    await writeFile(`${file}.new`, withPorts(script.join('\n'), await this.instances.promise));
    await rename(`${file}.new`, file);

    const cancelTimer = afterAwake(timeoutMs, () => exceed('timed-out'));
    const finished = Promise.all([stdout.exitCode, stderr.exitCode]).then(
      ([exitCode]) => ({ ended: 'exit', exitCode, signalName: null, error: '' }) as const,
    );
    const outcome = await Promise.race([finished, this.#ended]).finally(cancelTimer);
    // A limit ends the whole sandbox, even if its marker arrives first.
    if (exceeded !== undefined) await this.#ended;

    const ending =
      exceeded === undefined ? outcome : { ...outcome, ended: exceeded, exitCode: null };
    const hasStarted = outcome.ended !== 'not-started';
    return {
      ...ending,
      stdout: this.#stdout.take(stdout.output),
      stderr: hasStarted ? this.#stderr.take(stderr.output) : Buffer.from(outcome.error),
      truncated: stdout.output.truncated || stderr.output.truncated,
      durationMs: Math.round(performance.now() - started),
    };
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#ended.catch(() => undefined);
    await removeTree(this.inbox).catch(() => undefined);
  }
}

/** The shell lines that turn the environment `base` into `env`. */
function environmentChanges(base: ExecOptions['env'], env: ExecOptions['env']): string[] {
  const removed = Object.keys(base).filter((name) => !(name in env));
  const lines = removed.map((name) => `unset ${name}`);
  for (const [name, value] of Object.entries(env)) {
    if (value === base[name] || name === 'PORT') continue;
    // The sandbox has added the services' programs to the end of its PATH.
    const added = name === 'PATH' ? `"\${PATH#${quoted(base.PATH ?? '')}}"` : '';
    lines.push(`export ${name}=${quoted(value)}${added}`);
  }
  return lines;
}

interface StreamLimits {
  readonly keepBytes: number;
  readonly outputBytesMax: number;
  readonly onExcess: () => void;
}

/**
 * Divides a stream at its markers. What a background program prints between two steps is dropped.
 */
class MarkedStream {
  readonly #marker: string;
  #pending: Buffer = Buffer.alloc(0);
  #current:
    | { output: HeadTailBuffer; limits: StreamLimits; finish(exitCode: number): void }
    | undefined;

  constructor(marker: string) {
    this.#marker = marker;
  }

  next(limits: StreamLimits): { output: HeadTailBuffer; exitCode: Promise<number> } {
    const { promise, resolve } = Promise.withResolvers<number>();
    const output = new HeadTailBuffer(limits.keepBytes);
    this.#current = { output, limits, finish: resolve };
    return { output, exitCode: promise };
  }

  push(chunk: Buffer): void {
    const current = this.#current;
    if (current === undefined) return;

    const bytes = Buffer.concat([this.#pending, chunk]);
    const at = bytes.indexOf(this.#marker);
    // A marker may be divided between two chunks.
    const end = at < 0 ? Math.max(0, bytes.length - this.#marker.length) : at;
    current.output.add(bytes.subarray(0, end));
    this.#pending = bytes.subarray(end);
    if (current.output.total > current.limits.outputBytesMax) current.limits.onExcess();

    if (at < 0) return;
    const afterMarker = this.#pending.toString('latin1', this.#marker.length);
    const exitCode = /^ (\d+)\n/.exec(afterMarker)?.[1];
    if (exitCode === undefined) return;
    this.#pending = Buffer.alloc(0);
    this.#current = undefined;
    current.finish(Number(exitCode));
  }

  /** Returns the output, with the end that was held back if no marker followed. */
  take(output: HeadTailBuffer): Buffer {
    output.add(this.#pending);
    return output.take();
  }
}
