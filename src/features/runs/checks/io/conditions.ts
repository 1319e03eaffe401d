/**
 * Identifies everything outside a tree that the result of a check depends on, for the keys of
 * cached results.
 */
import { tmpdir } from 'node:os';
import type { work } from '../../contracts/index.ts';
import { canonicalJson } from '../../../../core/kernel/index.ts';
import type { Exec } from '../../../../runtime/embedded/exec.ts';
import { childEnv, toolchainSettings, userPath } from '../../workspace/io/environment/env.ts';
import { grantedFilesStamp } from '../../workspace/io/environment/granted-files.ts';
import { dependencyStamp } from '../../workspace/io/environment/languages.ts';

type Env = Readonly<Record<string, string | undefined>>;

export interface Surroundings {
  readonly repository: string;
  readonly env: Env;
  readonly passEnv: readonly string[];
  readonly access: work.Access | undefined;
  readonly nodeVersion: string;
}

export async function checkConditions({
  repository,
  env,
  passEnv,
  access,
  nodeVersion,
}: Surroundings): Promise<string[]> {
  return [
    nodeVersion,
    `${process.platform} ${process.arch}`,
    userPath(env),
    passEnv.map((name) => `${name}=${env[name] ?? ''}`).join('\0'),
    ...toolchainSettings(env),
    await dependencyStamp(repository, env),
    canonicalJson(access ?? null),
    await grantedFilesStamp(repository, access),
  ];
}

/**
 * Returns the version of the Node that checks get, which may differ from the one that runs Skein.
 */
export async function queryNodeVersion(exec: Exec, from: Env): Promise<string> {
  const env = childEnv({ from, temp: tmpdir(), port: 0 });
  const result = await exec(['node', '--version'], {
    cwd: tmpdir(),
    env,
    timeoutMs: 10_000,
    keepBytes: 256,
    outputBytesMax: 4096,
  });
  return result.ended === 'exit' ? result.stdout.toString('utf8').trim() : 'no node';
}
