/**
 * What a route's handler can reach: one state directory, its repository, its fleets and its
 * cluster.
 */
import { parseJson } from '../../core/kernel/parse-json.ts';
import type { FleetConnection } from '../../features/fleet/index.ts';
import { Deployments } from '../../operations/deployments.ts';
import type { ClusterSettings } from '../../operations/index.ts';
import { Resources } from '../../operations/resources.ts';
import type { Runs } from '../../operations/repo/index.ts';
import type { Problem } from '../../platform/index.ts';
import { Calls } from '../shared/calls.ts';
import type { Surface } from '../shared/surface.ts';
import type { Person } from './person.ts';
import { ApiError, problemToApiError, unwrap } from './errors.ts';

/** The most CLI commands that may run at once on behalf of requests. */
const COMMANDS_MAX = 16;
// How long to remember that there is no repository, because each search starts git.
const GIT_RETRY_MS = 5_000;

export interface ContextOptions {
  /**
   * The process's streams, variables and working directory. Its `cwd` selects the repository and
   * the mesh.
   */
  readonly surface: Surface;
  /** The absolute path of the state directory, which need not exist. */
  readonly home: string;
  readonly cluster?: ClusterSettings;
  /**
   * False if the git repository around `cwd` is unrelated to the state directory `home`, so that
   * its runs must not be served.
   */
  readonly hasRuns?: boolean;
  readonly basePath?: string;
}

export interface ApiContext {
  readonly surface: Surface;
  readonly home: string;
  /** The path of the public URL, with which every path in a response's headers must start. */
  readonly basePath: string;
  /** The state directory and its cluster, for the functions of `operations/`. */
  readonly deployments: Deployments;
  /** The handle to all runs of the git repository, or null outside a repository. */
  repository(): Promise<Runs | null>;
  /**
   * A running fleet, embedded or in the cluster. Throws 404 for an unknown fleet and 503 for a
   * stopped one.
   */
  fleet(name: string): Promise<FleetConnection>;
  /**
   * Runs the `skein` CLI as a child process on this state directory, for example to land or approve
   * a change. Returns the command's JSON document, or throws its error as an `ApiError`. The
   * person's name is passed in `SKEIN_ON_BEHALF_OF`.
   *
   * Text from a client must never be readable as a flag. Pass it only as `--flag=value`, after
   * `--`, or as `stdin`.
   */
  command<T = unknown>(person: Person, args: readonly string[], stdin?: string): Promise<T>;
  /**
   * A value that is created once and shared by all requests. If it has a `close` method, that is
   * called when the server closes.
   */
  shared<T>(key: string, create: () => T | Promise<T>): Promise<T>;
  /** Settles like `wait`, or like the result of `instead` if the server begins to stop first. */
  unlessStopping<T>(wait: Promise<T>, instead: () => Promise<T>): Promise<T>;
  /**
   * Set if all responses describe one moment, as in a report, so that they can share what they
   * read.
   */
  readonly isSnapshot?: boolean;
}

export function openContext({
  surface,
  home,
  cluster = {},
  hasRuns = true,
  basePath = '',
}: ContextOptions): ApiContext & { endWaits(): void; close(): Promise<void> } {
  const resources = new Resources();
  const { cwd, openRuns: openRepository } = surface;
  const deployments = new Deployments({
    cwd,
    env: surface.env,
    home,
    create: true,
    hasRuns,
    cluster,
    openRepository,
  });
  const calls = new Calls(surface.cwd);
  // The environment of the child processes that `command` starts, without the server's own secrets.
  const env = {
    ...surface.env,
    SKEIN_API_TOKEN: undefined,
    SKEIN_OIDC_CLIENT_SECRET: undefined,
    SKEIN_HOME: home,
  };
  const waits = new Set<() => void>();
  let isStopping = false;
  let runningCommands = 0;
  let noRepositoryUntil = 0;
  return {
    surface,
    home,
    basePath,
    deployments,
    async repository() {
      if (!hasRuns || performance.now() < noRepositoryUntil) return null;
      try {
        return await resources.get('repository', async () =>
          unwrap(await surface.openRuns(surface.cwd)),
        );
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        noRepositoryUntil = performance.now() + GIT_RETRY_MS;
        return null;
      }
    },
    fleet: (name) => deployments.running(name),
    async command<T>(person: Person, args: readonly string[], stdin = '') {
      if (args.some((arg) => arg.includes('\0') || arg.length > 30_000)) {
        throw new ApiError(
          422,
          'invalid-request',
          'a value contains a NUL character or is longer than 30,000 characters',
        );
      }
      if (runningCommands >= COMMANDS_MAX) {
        throw new ApiError(503, 'overloaded', `${COMMANDS_MAX} actions are in progress already`);
      }
      runningCommands += 1;
      try {
        const text = await calls.start(args, undefined, stdin, {
          ...env,
          SKEIN_ON_BEHALF_OF: person.name,
        }).document;
        const document = parseJson(text, null) as { readonly schema?: string } | null;
        if (document === null) throw new Error(`skein ${args[0]} wrote no document: ${text}`);
        if (document.schema === 'skein.problem.v1') {
          throw problemToApiError(document as unknown as Problem);
        }
        return document as T;
      } finally {
        runningCommands -= 1;
      }
    },
    shared: (key, create) => resources.get(`shared ${key}`, create),
    unlessStopping: (wait, instead) =>
      new Promise((resolve, reject) => {
        const end = (): void => resolve(instead());
        if (isStopping) end();
        else waits.add(end);
        void wait.then(resolve, reject).finally(() => waits.delete(end));
      }),
    endWaits() {
      isStopping = true;
      for (const end of waits) end();
    },
    close: async () =>
      void (await Promise.all([calls.end(), resources.close(), deployments.close()])),
  };
}
