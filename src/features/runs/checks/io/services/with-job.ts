/**
 * Gives a program its own services: chooses their ports, provides their directories and templates,
 * and removes them afterwards.
 */
import { cp, mkdir, mkdtemp, readFile, rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';
import { shortTempParent } from '../../../../../runtime/embedded/short-temp.ts';
import type { Exec, ExecOptions, ExecResult } from '../../../../../runtime/embedded/exec.ts';
import type { Lock } from '../../../../../runtime/embedded/file-lock.ts';
import { entryAt, namesIn } from '../../../../../runtime/embedded/paths.ts';
import { cacheHome } from '../../../../../runtime/embedded/places.ts';
import { hasOwnLoopback } from '../../../../../runtime/embedded/supervisor/sandbox.ts';
import { freePort } from '../../../workspace/io/environment/env.ts';
import { removeTree } from '../../../workspace/io/repository/remove-tree.ts';
import { lockService } from '../service-locks.ts';
import { verdictKey } from '../verdict-cache.ts';
import { findServer, installCommand } from './installed-servers.ts';
import { AS_USER, jobScript, type JobStart, withPorts } from './job-script.ts';
import { isListening, isRedirected } from './jobs.ts';
import { type Instance, SERVICE_TYPES, serviceTitle } from './service-table.ts';

export interface JobSettings {
  /** The top of the checkout. */
  readonly root: string;
  /** If set, the program starts even without a service, as an agent does. */
  readonly isOptional?: boolean;
  /**
   * A directory that the program can read. A server for which it has `NAME.tgz` starts from those
   * files.
   */
  readonly archives?: string;
  /** Called with the services' ports, before the program starts. */
  readonly onStart?: (instances: readonly Instance[]) => void;
}

/** Says why a service cannot be provided. */
class ServiceError extends Error {}

const PREFIX = 'skein-services-';
const CREATE_MS_MAX = 300_000;
const OUTPUT_BYTES_MAX = 1024 * 1024;

export interface JobResult extends ExecResult {
  /** True if the program did not start because one of its services did not. */
  readonly lacksService?: true;
}

/**
 * Wraps `exec`. If a service cannot be started, the result is `not-started`, and its `error` says
 * why.
 */
export function withJob(
  exec: Exec,
  job: work.CheckJob,
  { root, isOptional = false, archives, onStart }: JobSettings,
): Exec {
  return async (argv, options) => {
    const directory = await createDirectory();
    const locks: Lock[] = [];
    try {
      const site = { exec, options, directory };
      const instances: JobStart['instances'][number][] = [];
      // One order for all programs, so that none waits for another's port in a cycle.
      for (const service of job.services.toSorted((a, b) => a.port - b.port)) {
        const isFixed = !isOptional && !isRedirected(service, job, argv.join(' '));
        const port = await choosePort(service, isFixed, options, locks);
        const instance = await prepareInstance(site, service, port).catch((error: unknown) => {
          if (!isOptional || !(error instanceof ServiceError)) throw error;
          // The variables still lead to a free port, and not to a server of the user's.
          const command = `printf '%s\\n' ${singleQuoted(error.message)}`;
          return {
            ...emptyInstance(directory, service, port),
            service: { ...service, kind: 'command' as const, command },
          };
        });
        instances.push(instance);
      }

      onStart?.(instances);
      const script = join(directory, 'start.sh');
      await writeFile(
        script,
        jobScript({
          job,
          instances,
          root,
          directory,
          isOptional,
          archives,
          given: new Set(Object.keys(options.env)),
        }),
      );
      const result = await exec(
        afterScript(script, argv, instances),
        withAccess(withoutUsersServers(options, instances), directory, [
          argv[0]!,
          ...instances.flatMap(pathsOf),
        ]),
      );
      const failure =
        result.exitCode === 125
          ? await readFile(join(directory, 'failed'), 'utf8').catch(() => '')
          : '';
      return failure === '' ? result : notStarted(failure);
    } catch (error) {
      if (error instanceof ServiceError) return notStarted(error.message);
      throw error;
    } finally {
      for (const lock of locks) lock.close();
      await removeTree(directory).catch(() => undefined);
    }
  };
}

interface Site {
  readonly exec: Exec;
  readonly options: ExecOptions;
  readonly directory: string;
}

/**
 * A private network has CI's port. Elsewhere a program that `isFixed` to that port gets it only if
 * nothing else has it.
 */
async function choosePort(
  service: work.PrivateService,
  isFixed: boolean,
  options: ExecOptions,
  locks: Lock[],
): Promise<number> {
  const { sandbox, signal = new AbortController().signal } = options;
  const isPrivate = await hasOwnLoopback(sandbox);
  if (service.port === 0 || (!isPrivate && !isFixed)) return freePort();
  if (isPrivate) return service.port;

  locks.push(await lockService(join(cacheHome(), 'service-locks'), String(service.port), signal));
  if (!(await isListening(service.port))) return service.port;
  throw new ServiceError(
    `no variable tells it the port of ${serviceTitle(service)}, and port ${service.port} belongs to a server of this machine: ` +
      'stop that server, or let the application read its address from a variable that CI sets',
  );
}

async function prepareInstance(
  site: Site,
  service: work.PrivateService,
  port: number,
): Promise<JobStart['instances'][number]> {
  const instance = emptyInstance(site.directory, service, port);
  await mkdir(instance.directory);
  if (service.kind === 'command') return instance;

  const server = await findServer(
    service.kind,
    service.image ?? '',
    site.options.env['PATH'] ?? '',
  );
  if (server === null) {
    throw new ServiceError(
      `${serviceTitle(service)} is not installed: ${installCommand(service.kind)}`,
    );
  }
  const found = { ...instance, program: server.program, isMariaDb: server.product === 'MariaDB' };
  const create = SERVICE_TYPES[service.kind].create?.(found);
  if (create === undefined) return found;

  const key = verdictKey([
    server.version,
    ...server.locales,
    create.replaceAll(instance.directory, ''),
  ]);
  const template = join(cacheHome(), 'service-templates', `${service.kind}-${key.slice(0, 16)}`);
  if (entryAt(template) === null) await createTemplate(site, found, create, template);
  return { ...found, template };
}

/**
 * A change can edit the names in CI's file, so this runs in the sandbox too. Of two programs that
 * race, the first one wins.
 */
async function createTemplate(
  { exec, options, directory }: Site,
  instance: Instance,
  create: string,
  template: string,
): Promise<void> {
  const { env, sandbox, signal } = options;
  const limits = { timeoutMs: CREATE_MS_MAX, keepBytes: 4096, outputBytesMax: OUTPUT_BYTES_MAX };
  const bare = { cwd: instance.directory, env, ...limits, ...(signal && { signal }) };
  const confined =
    sandbox === undefined
      ? bare
      : { ...bare, sandbox: { mode: sandbox.mode, network: false, writable: [] } };
  const result = await exec(
    ['/bin/sh', '-c', `${AS_USER}\nexport LC_ALL=C TZ=UTC; ${create}`],
    withAccess(confined, directory, pathsOf(instance)),
  );
  if (result.exitCode !== 0) {
    const cause =
      result.error ||
      result.stderr.toString().trim().split('\n').slice(-3).join(' ') ||
      result.ended;
    throw new ServiceError(
      `${serviceTitle(instance.service)} could not create its files: ${cause}`,
    );
  }

  await mkdir(dirname(template), { recursive: true });
  const draft = await mkdtemp(`${template}.`);
  try {
    await cp(join(instance.directory, 'data'), draft, { recursive: true });
    await rename(draft, template).catch((error: unknown) => {
      if (entryAt(template) === null) throw error;
    });
  } finally {
    await removeTree(draft);
    await removeTree(join(instance.directory, 'data'));
  }
}

/**
 * The path is short, because it holds sockets. Directories of processes that were killed are
 * removed.
 */
async function createDirectory(): Promise<string> {
  const parent = shortTempParent();
  for (const name of namesIn(parent)) {
    const pid = name.startsWith(PREFIX) ? Number.parseInt(name.slice(PREFIX.length)) : 0;
    const isAbandoned =
      pid > 0 && !isRunning(pid) && entryAt(join(parent, name))?.uid === process.getuid?.();
    if (isAbandoned) await removeTree(join(parent, name)).catch(() => undefined);
  }
  return mkdtemp(join(parent, `${PREFIX}${process.pid}-`));
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

function emptyInstance(
  directory: string,
  service: work.PrivateService,
  port: number,
): JobStart['instances'][number] {
  return {
    service,
    port,
    directory: join(directory, service.name),
    program: process.execPath,
    isMariaDb: false,
    template: null,
  };
}

/** A server also needs the libraries and files beside its `bin`. */
function pathsOf({
  program,
  template,
}: Instance & { readonly template?: string | null }): string[] {
  const prefix = dirname(dirname(program));
  return [
    prefix === '/' || prefix === '/tmp' ? dirname(program) : prefix,
    ...(template == null ? [] : [template]),
  ];
}

function withAccess(
  options: ExecOptions,
  directory: string,
  paths: readonly string[],
): ExecOptions {
  const { sandbox } = options;
  if (sandbox === undefined) return options;
  const readable = [...(sandbox.readable ?? []), ...paths.filter((path) => path.startsWith('/'))];
  return {
    ...options,
    sandbox: {
      ...sandbox,
      writable: [...sandbox.writable, directory],
      readable,
      usesSystemV: true,
    },
  };
}

/** If a server is not on its usual port, whatever listens there is the user's. */
function withoutUsersServers(options: ExecOptions, instances: readonly Instance[]): ExecOptions {
  const closedPorts = instances.flatMap(({ service, port }) =>
    service.port === port || service.port === 0 ? [] : service.port,
  );
  return options.sandbox === undefined
    ? options
    : { ...options, sandbox: { ...options.sandbox, closedPorts } };
}

/** A shell line stays one, because the sandbox shows the paths that it names. */
function afterScript(
  script: string,
  argv: readonly string[],
  instances: readonly Instance[],
): string[] {
  const [program, flag, line = '', ...rest] = argv;
  const start = `. ${singleQuoted(script)}`;
  if (program === '/bin/sh' && flag === '-c') {
    return [program, flag, `${start}; ${withPorts(line, instances)}`, ...rest];
  }
  return ['/bin/sh', '-c', `${start}; exec "$@"`, 'skein-job', ...argv];
}

function notStarted(error: string): JobResult {
  const output = { stdout: Buffer.alloc(0), stderr: Buffer.from(error), truncated: false };
  return {
    ...output,
    ended: 'not-started',
    lacksService: true,
    exitCode: null,
    signalName: null,
    durationMs: 0,
    error: error.replaceAll(/\s+/g, ' ').trim(),
  };
}
