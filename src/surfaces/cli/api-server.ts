/**
 * Starts the HTTP API for `skein console` and `skein up --listen`, on the state directory and the
 * cluster that the flags name.
 */
import { basename, dirname, resolve } from 'node:path';
import { errorMessage, SkeinError } from '../../core/kernel/index.ts';
import type { Outcome } from '../../platform/index.ts';
import { isDiskFull } from '../../platform/disk-space.ts';
import { refuse } from '../../platform/problem.ts';
import { type ApiServer, openAccess, serveApi, type ServeOptions } from '../http/index.ts';
import { type Parsed, usage } from '../shared/flags.ts';
import type { Surface } from '../shared/surface.ts';
import { clusterSettings } from './deployment.ts';

export async function startApiServer(
  command: 'console' | 'up',
  flags: Parsed,
  surface: Surface,
  options: Pick<ServeOptions, 'home' | 'host' | 'port' | 'probes' | 'mounts'>,
): Promise<Outcome<ApiServer>> {
  const { home, host } = options;
  const cluster = clusterSettings(flags, surface);
  // If `--home` names a `.skein` directory, runs and the mesh are looked up in its parent. Any
  // other `--home` has no runs.
  const hasRuns = flags.text('home') === null || basename(home) === '.skein';
  const cwd = flags.text('home') !== null && hasRuns ? dirname(home) : surface.cwd;
  const resolvedPath = (flag: string): string | null =>
    flags.text(flag) === null ? null : resolve(surface.cwd, flags.text(flag)!);
  try {
    const access = await openAccess({
      home,
      env: surface.env,
      host,
      hasLocalOwner: command === 'console',
      publicUrl: flags.text('public-url'),
      httpsCert: resolvedPath('https-cert'),
      httpsKey: resolvedPath('https-key'),
      file: resolvedPath('access'),
      log: (line) => surface.stderr.write(`skein: ${line}\n`),
    });
    return {
      ok: true,
      value: await serveApi({ ...options, surface: { ...surface, cwd }, hasRuns, cluster, access }),
    };
  } catch (error) {
    if (command === 'up' && isDiskFull(error, home)) throw error; // the caller waits for space
    if (error instanceof SkeinError && error.code === 'missing-package') {
      return refuse({ kind: 'missing', what: error.message, next: `skein help ${command}` });
    }
    if (error instanceof SkeinError) return usage(error.message, `skein help ${command}`);
    if ((error as NodeJS.ErrnoException).path !== undefined) throw error;
    return refuse({
      kind: 'missing',
      what: errorMessage(error),
      next: 'pass another address to --listen',
    });
  }
}
