/**
 * A preview runs a task's application in a checkout and a sandbox like those of a check, and serves
 * it to a browser. It belongs to the process that started it, whose supervisor ends the application
 * on a halt and when that process dies.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { StringDecoder } from 'node:string_decoder';
import { errorMessage } from '../../../core/kernel/errors.ts';
import type { Halts } from '../../../platform/halt/halts.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { type Lock, lockFile } from '../../../runtime/embedded/file-lock.ts';
import type { ActivityIo, Exec, ExecResult, Places } from '../../../runtime/embedded/index.ts';
import { checkOutTree, type GitIo } from '../workspace/io/index.ts';
import { readCommit } from '../workspace/io/repository/commits.ts';
import { type Checkout, Checks, type RunCheckOptions, runInCheckout } from '../checks/io/index.ts';
import { runHaltScopes } from '../delivery/recheck.ts';
import type { RunView } from '../types.ts';
import { openUnrecordedRun } from '../unrecorded-run.ts';
import { confiner } from '../workspace/confinement.ts';
import { PassedSecrets } from '../workspace/passed-secrets.ts';
import { removeRunDirectories } from '../workspace/unrecorded-run-files.ts';
import { type InboundRelay, openInboundRelay } from './inbound-relay.ts';
import { planPreview, type PreviewPlan, type PreviewSettings } from './plan-preview.ts';
import { SETTLE_MS, startupState } from './ports.ts';
import { describeStep, processScript } from './process-script.ts';
import { PreviewProxy } from './proxy.ts';

export interface PreviewSite {
  readonly io: GitIo;
  readonly repository: string;
  readonly places: Places;
  readonly halts: Halts;
}

export interface PreviewEnding {
  readonly reason: 'stopped' | 'idle' | 'halted' | 'failed';
  readonly detail: string;
}

export interface Preview {
  readonly commit: string;
  readonly command: string;
  /**
   * Resolves with the URL once the application accepts connections, or with null if the preview
   * ends before that.
   */
  readonly url: Promise<string | null>;
  /** Resolves once the application has ended and its checkout is removed. It never rejects. */
  readonly ended: Promise<PreviewEnding>;
  stop(): void;
}

/** Receives the application's output, with secrets masked, and Skein's notes. */
export type PreviewLog = (text: string) => void;

const PREVIEWS_MAX = 8;
const START_MINUTES_MAX = 10;
const HOURS_MAX = 24;
const PORTS_MAX = 64;
/**
 * With `CI=true`, development servers do not exit at the end of their input. `fastapi dev` would
 * set `FASTAPI_ENV`.
 */
const VARIABLES = {
  CI: 'true',
  HOST: '127.0.0.1',
  BROWSER: 'none',
  PYTHONUNBUFFERED: '1',
  FASTAPI_ENV: 'development',
};

/**
 * Returns at once, while the preview is still being prepared. @throws ProblemError if it cannot
 * start.
 */
export async function startPreview(
  site: PreviewSite,
  view: RunView,
  task: string,
  settings: PreviewSettings,
  log: PreviewLog,
): Promise<Preview> {
  const scopes = runHaltScopes(view);
  const halt = await site.halts.refusal(scopes);
  if (halt !== null) throw new ProblemError(halt);
  const plan = await planPreview(site, view, task, settings);
  return new RunningPreview(site, plan, scopes, takeSlot(site.places), log);
}

interface Slot {
  /** Names the preview's directories. */
  readonly name: string;
  readonly lock: Lock;
}

/**
 * Previews reuse a few names, so that the next one removes the files of one whose process was
 * killed.
 */
function takeSlot(places: Places): Slot {
  const directory = join(places.prepared, 'previews');
  mkdirSync(directory, { recursive: true });
  for (let slot = 1; slot <= PREVIEWS_MAX; slot++) {
    const lock = lockFile(join(directory, `${slot}.lock`), 0);
    if (lock !== null) return { name: `preview-${slot}`, lock };
  }
  throw new ProblemError({
    kind: 'policy',
    what: `this repository has ${PREVIEWS_MAX} previews running, which is the limit`,
    next: 'stop one of them',
  });
}

class RunningPreview implements Preview {
  readonly commit: string;
  readonly command: string;
  readonly url: Promise<string | null>;
  readonly ended: Promise<PreviewEnding>;
  readonly #site: PreviewSite;
  readonly #plan: PreviewPlan;
  readonly #log: PreviewLog;
  readonly #ready = Promise.withResolvers<string | null>();
  /** Its reason is the `PreviewEnding`. */
  readonly #stopping = new AbortController();

  constructor(
    site: PreviewSite,
    plan: PreviewPlan,
    scopes: readonly string[],
    { name, lock }: Slot,
    log: PreviewLog,
  ) {
    this.#site = site;
    this.#plan = plan;
    this.#log = log;
    this.commit = plan.commit;
    this.command = plan.processes.map(describeStep).join(', ');
    this.url = this.#ready.promise;
    this.ended = this.#run(name, scopes)
      .catch(async (error: unknown): Promise<PreviewEnding> => {
        const { signal } = this.#stopping;
        if (signal.aborted) return signal.reason as PreviewEnding;
        const halt = await site.halts.refusal(scopes).catch(() => null);
        return halt?.kind === 'policy'
          ? { reason: 'halted', detail: `halted: ${halt.details[0] ?? halt.what}` }
          : { reason: 'failed', detail: errorMessage(error) };
      })
      .finally(() => {
        lock.close();
        this.#ready.resolve(null);
      });
  }

  stop(): void {
    this.#end('stopped', 'stopped');
  }

  #end(reason: PreviewEnding['reason'], detail: string): void {
    this.#stopping.abort({ reason, detail } satisfies PreviewEnding);
  }

  /** A server does not finish, so every way out of this method is an error. */
  async #run(name: string, scopes: readonly string[]): Promise<never> {
    const { repository, places } = this.#site;
    const { spec, commit, installOnline } = this.#plan;
    const { passEnv, access, setup, sandbox, limits, base } = spec;
    const secrets = new PassedSecrets(passEnv, []);
    await secrets.excuseWordsOf({ repository, base });
    const { tree } = await readCommit(this.#site.io, commit, { cwd: repository, asUser: true });

    const opened = await openUnrecordedRun(repository, name, { limits, scopes, places, passEnv });
    try {
      const exec = secrets.maskOutput(opened.io.exec);
      const unconfined: ActivityIo = {
        ...opened.io,
        exec,
        signal: this.#stopping.signal,
        idempotencyKey: name,
      };
      const io = confiner({ places, access })('preview', repository, unconfined, [
        process.execPath,
      ]);
      // Without `services`, it takes no lock on the granted ones, which would stall every check for
      // as long as it runs.
      const checks = new Checks({
        places,
        passEnv,
        access,
        checkout: (id, into) => checkOutTree(repository, id, into, io),
      });
      const target = { run: name, repository, tree, setup, sandbox, installOnline };
      const result = await checks.withCheckout(
        target,
        'preview',
        io,
        (checkout, options, { notes, problem, failed }) => {
          const remarks = [
            ...this.#plan.notes,
            ...notes,
            ...(problem === null ? [] : [problem.detail]),
          ];
          for (const remark of remarks) this.#log(`skein: ${remark}\n`);
          if (failed === null) return this.#serve(checkout, options);
          this.#log(`${failed.tail}\n`);
          throw new Error(failed.cause);
        },
      );
      throw new Error(describeExit(result));
    } finally {
      await opened.close();
      await removeRunDirectories(name, places);
    }
  }

  async #serve(checkout: Checkout, options: RunCheckOptions): Promise<ExecResult> {
    const { steps, processes, directory, job, idleMinutes, isDjango, spec } = this.#plan;
    const late = `the application accepted no connection within ${START_MINUTES_MAX} minutes: make it listen on $PORT, or set preview.port in skein.yaml`;
    let timer = setTimeout(() => this.#end('failed', late), START_MINUTES_MAX * 60_000);
    let pagePort: number | undefined;
    const proxy: PreviewProxy = new PreviewProxy({
      connect: (port) => relay.connect(port),
      onRequest: () => timer.refresh(),
      isLocalhost: (port) => isDjango || processes.length > 1 || port !== pagePort,
    });

    const urls = new Map<number, Promise<string>>();
    const expose = (port: number): void => {
      if (urls.has(port)) return;
      if (urls.size === PORTS_MAX) {
        return this.#end('failed', `the application has opened more than ${PORTS_MAX} ports`);
      }
      const url = proxy.expose(port);
      urls.set(port, url);
      url.then(
        (address) =>
          port === pagePort || this.#log(`skein: port ${port} of the preview is at ${address}\n`),
        (error: unknown) => this.#end('failed', errorMessage(error)),
      );
    };
    const findPagePort = this.#watchStartup();
    const onPorts = (ports: readonly number[], given: number): void => {
      const wasStarted = pagePort !== undefined;
      pagePort ??= findPagePort(ports, given);
      if (pagePort === undefined) return;
      for (const port of ports) expose(port);
      if (wasStarted) return;

      clearTimeout(timer);
      timer = setTimeout(
        () => this.#end('idle', `stopped after ${idleMinutes} min without a request`),
        idleMinutes * 60_000,
      );
      const page = urls.get(pagePort) ?? null;
      void Promise.allSettled(urls.values()).then(async () =>
        this.#ready.resolve((await page?.catch(() => null)) ?? null),
      );
    };

    let relay: InboundRelay;
    try {
      const expected = processes.flatMap(({ port }) => port ?? []);
      const isPrivate = spec.sandbox !== 'none' && process.platform === 'linux';
      relay = await openInboundRelay({ directory: checkout.temp, expected, isPrivate, onPorts });
      const script = relay.prelude + processScript(checkout.directory, steps, processes);
      const serving = { ...options, job, exec: this.#streaming(options.exec) };
      return await runInCheckout(
        script,
        directory,
        checkout,
        serving,
        HOURS_MAX * 3_600_000,
      ).finally(() => relay.close());
    } finally {
      clearTimeout(timer);
      proxy.close();
    }
  }

  /**
   * Returns a function that takes each report of the listening ports, and returns that of the page
   * once all servers listen.
   */
  #watchStartup(): (ports: readonly number[], given: number) => number | undefined {
    let last = { ports: '', since: 0, isReported: false };
    return (ports, given) => {
      const now = performance.now();
      if (ports.join() !== last.ports) {
        last = { ports: ports.join(), since: now, isReported: false };
      }
      const startup = startupState(
        this.#plan.processes,
        ports,
        given,
        now - last.since >= SETTLE_MS,
      );
      if (startup.state === 'ambiguous' && !last.isReported) {
        last.isReported = true;
        this.#log(
          `skein: the command listens on the ports ${startup.ports.join(', ')}; name that of the page as preview.port in skein.yaml\n`,
        );
      }
      return startup.state === 'started' ? startup.port : undefined;
    };
  }

  /** Sends a program's output to the log. None of it is stored, so its amount needs no limit. */
  #streaming(exec: Exec): Exec {
    const toLog = (): ((chunk: Buffer) => void) => {
      const decoder = new StringDecoder();
      return (chunk) => this.#log(decoder.write(chunk));
    };
    return (argv, options) =>
      exec(argv, {
        ...options,
        env: { ...options.env, ...VARIABLES },
        keepBytes: 4096,
        outputBytesMax: Number.MAX_SAFE_INTEGER,
        onStdout: toLog(),
        onStderr: toLog(),
      });
  }
}

function describeExit({ ended, exitCode, signalName, error }: ExecResult): string {
  if (ended === 'exit') return `the preview's command exited with code ${exitCode}`;
  if (ended === 'timed-out') return `the preview reached its limit of ${HOURS_MAX} hours`;
  return error === '' ? `the preview's command was killed by ${signalName ?? 'a signal'}` : error;
}
